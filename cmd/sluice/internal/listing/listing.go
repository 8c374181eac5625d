package listing

import (
	"bufio"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"strings"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/lib/spreadsheet"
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

// Column is one of a list that is printed as a table or as CSV.
type Column[T any] struct {
	Name  string // in CSV, "" for a column that it does not have; > is for numbers, which stay as they are
	Title string // in the table, the same
	Cell  func(*T) string
}

// FormatFlag is how a list is printed.
type FormatFlag struct {
	Format string `default:"table" enum:"table,json,csv" help:"Output format: table, json or csv."`
	JSON   bool   `name:"json" help:"Same as --format json."`
}

// Selected returns the chosen format: table, json or csv.
func (f *FormatFlag) Selected() string {
	if f.JSON {
		return "json"
	}
	return f.Format
}

// Buffered runs print with standard output. What it has printed before an error goes out, too.
func Buffered(print func(w io.Writer) error) error { return BufferedAs("", print) }

// BufferedAs is Buffered for a value of --format.
func BufferedAs(format string, print func(w io.Writer) error) error {
	out := bufio.NewWriter(output.OutputFor(format))
	err := print(out)
	if flushErr := out.Flush(); err == nil && flushErr != nil {
		err = fmt.Errorf("write output: %w", flushErr)
	}
	return err
}

// UpTo prints entries, at most limit (0: all).
func UpTo[T any](limit int, entries iter.Seq2[T, error], print func(*T) error) error {
	n := 0
	for e, err := range entries {
		if err != nil {
			return err
		}
		if n++; limit > 0 && n > limit {
			fmt.Fprintln(output.Stderr, "output truncated: --limit 0 shows all")
			break
		}
		if err := print(&e); err != nil {
			return err
		}
	}
	return nil
}

// PrintTable prints entries, at most limit (0: all), as rows of t or as JSON, one a line.
func PrintTable[T any](t *output.Table, asJSON bool, limit int, entries iter.Seq2[T, error], row func(*T) []string) error {
	if asJSON {
		return UpTo(limit, entries, func(e *T) error { return output.JSONLine(t.W, *e) })
	}
	err := UpTo(limit, progress.Counted(!progress.IntoFile(), "listing", entries), func(e *T) error {
		t.Row(row(e)...)
		return t.Err
	})
	if err != nil {
		return err
	}
	return t.Flush()
}

// Print prints entries, at most limit (0: all), as --format wants them. name is that of the list in the API.
func Print[T any](format, name string, limit int, columns []Column[T], entries iter.Seq2[T, error]) error {
	return BufferedAs(format, func(w io.Writer) error {
		item, end := Printer(w, format, name, columns)
		if err := UpTo(limit, progress.Counted(format == "json" || !progress.IntoFile(), "listing", entries), item); err != nil {
			return err
		}
		return end()
	})
}

// OfDevice puts the id of a device in front of the columns of what belongs to it.
func OfDevice[T, Part any](id func(*T) string, part func(*T) *Part, columns []Column[Part]) []Column[T] {
	out := []Column[T]{{"device_id", "DEVICE", id}}
	for _, c := range columns {
		out = append(out, Column[T]{c.Name, c.Title, func(e *T) string { return c.Cell(part(e)) }})
	}
	return out
}

// Printer returns functions that print one entry and finish the list.
func Printer[T any](w io.Writer, format, name string, columns []Column[T]) (item func(*T) error, end func() error) {
	var names, titles []string
	var all, shown []Column[T]
	for _, c := range columns {
		if c.Name != "" {
			names, all = append(names, strings.TrimPrefix(c.Name, ">")), append(all, c)
		}
		if c.Title != "" {
			titles, shown = append(titles, c.Title), append(shown, c)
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
				if row[i] = c.Cell(e); c.Name[0] != '>' {
					row[i] = spreadsheet.Protect(row[i])
				}
			}
			return l.row(row)
		}, l.end
	}
	t := output.NewTable(w, titles...)
	return func(e *T) error {
		row := make([]string, len(shown))
		for i, c := range shown {
			row[i] = c.Cell(e)
		}
		t.Row(row...)
		return t.Err
	}, t.Flush
}

// PageMax is how many entries a command asks for at a time.
const PageMax = 10_000
