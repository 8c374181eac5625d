package main

import (
	"bufio"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/internal/spreadsheet"
)

// csvList writes rows below a heading, which stands there without rows too.
type csvList struct {
	w     *csv.Writer
	head  []string
	begun bool
}

func (l *csvList) row(cells []string) error {
	if err := l.begin(); err != nil {
		return err
	}
	return l.w.Write(cells)
}

func (l *csvList) begin() error {
	if l.begun {
		return nil
	}
	l.begun = true
	return l.w.Write(l.head)
}

func (l *csvList) end() error {
	if err := l.begin(); err != nil {
		return err
	}
	l.w.Flush()
	return l.w.Error()
}

// jsonList writes the form of the API, an object with one list of that name.
type jsonList struct {
	w    io.Writer
	name string
	n    int
}

func (l *jsonList) item(v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("write output: %w", err)
	}
	before := ",\n"
	if l.n == 0 {
		before = `{"` + l.name + `":[` + "\n"
	}
	l.n++
	_, err = fmt.Fprintf(l.w, "%s%s", before, text)
	return err
}

func (l *jsonList) end() error {
	after := "\n]}\n"
	if l.n == 0 {
		after = `{"` + l.name + `":[]}` + "\n"
	}
	_, err := io.WriteString(l.w, after)
	return err
}

// column is one of a list that is printed as a table or as CSV.
type column[T any] struct {
	name  string // in CSV, "" for a column that it does not have; > is for numbers, which stay as they are
	title string // in the table, the same
	cell  func(*T) string
}

// formatFlag is how a list is printed.
type formatFlag struct {
	Format string `default:"table" enum:"table,json,csv" help:"table, json or csv."`
	JSON   bool   `name:"json" help:"The same as --format json."`
}

func (f *formatFlag) format() string {
	if f.JSON {
		return "json"
	}
	return f.Format
}

// buffered runs print with standard output. What it has printed before an error goes out, too.
func buffered(print func(w io.Writer) error) error { return bufferedAs("", print) }

// bufferedAs is buffered for a value of --format.
func bufferedAs(format string, print func(w io.Writer) error) error {
	out := bufio.NewWriter(outputFor(format))
	err := print(out)
	if flushErr := out.Flush(); err == nil && flushErr != nil {
		err = fmt.Errorf("write output: %w", flushErr)
	}
	return err
}

// upTo prints entries, at most limit (0: all).
func upTo[T any](limit int, entries iter.Seq2[T, error], print func(*T) error) error {
	n := 0
	for e, err := range entries {
		if err != nil {
			return err
		}
		if n++; limit > 0 && n > limit {
			fmt.Fprintln(stderr, "there are more: --limit 0 shows all")
			break
		}
		if err := print(&e); err != nil {
			return err
		}
	}
	return nil
}

// printTable prints entries, at most limit (0: all), as rows of t or as JSON, one a line.
func printTable[T any](t *table, asJSON bool, limit int, entries iter.Seq2[T, error], row func(*T) []string) error {
	if asJSON {
		return upTo(limit, entries, func(e *T) error { return printLine(t.w, *e) })
	}
	err := upTo(limit, counted(!intoFile(), "listing", entries), func(e *T) error {
		t.row(row(e)...)
		return t.err
	})
	if err != nil {
		return err
	}
	return t.flush()
}

// printList prints entries, at most limit (0: all), as --format wants them. name is that of the list in the API.
func printList[T any](format, name string, limit int, columns []column[T], entries iter.Seq2[T, error]) error {
	return bufferedAs(format, func(w io.Writer) error {
		item, end := listPrinter(w, format, name, columns)
		if err := upTo(limit, counted(format == "json" || !intoFile(), "listing", entries), item); err != nil {
			return err
		}
		return end()
	})
}

// ofDevice puts the id of a device in front of the columns of what belongs to it.
func ofDevice[T, Part any](id func(*T) string, part func(*T) *Part, columns []column[Part]) []column[T] {
	out := []column[T]{{"device_id", "DEVICE", id}}
	for _, c := range columns {
		out = append(out, column[T]{c.name, c.title, func(e *T) string { return c.cell(part(e)) }})
	}
	return out
}

func listPrinter[T any](w io.Writer, format, name string, columns []column[T]) (item func(*T) error, end func() error) {
	var names, titles []string
	var all, shown []column[T]
	for _, c := range columns {
		if c.name != "" {
			names, all = append(names, strings.TrimPrefix(c.name, ">")), append(all, c)
		}
		if c.title != "" {
			titles, shown = append(titles, c.title), append(shown, c)
		}
	}
	switch format {
	case "json":
		l := &jsonList{w: w, name: name}
		return func(e *T) error { return l.item(e) }, l.end
	case "csv":
		l := &csvList{w: csv.NewWriter(w), head: names}
		return func(e *T) error {
			row := make([]string, len(all))
			for i, c := range all {
				if row[i] = c.cell(e); c.name[0] != '>' {
					row[i] = spreadsheet.Protect(row[i])
				}
			}
			return l.row(row)
		}, l.end
	}
	t := newTable(w, titles...)
	return func(e *T) error {
		row := make([]string, len(shown))
		for i, c := range shown {
			row[i] = c.cell(e)
		}
		t.row(row...)
		return t.err
	}, t.flush
}

// printable is a text of users for a terminal: quoted if it has characters that would do something there.
func printable(s string) string {
	if utf8.ValidString(s) && strings.IndexFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) < 0 {
		return s
	}
	return strconv.Quote(s)
}
