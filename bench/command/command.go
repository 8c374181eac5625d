// Package command runs a benchmark for sluice bench or sluice-bench, and writes its result as text, JSON or HTML.
package command

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/sluice-iot/sluice/bench/report"
)

// Program describes the executable that runs a benchmark.
type Program struct {
	Name    string // the first word of the command line in reports
	Version string
	Stdout  io.Writer
	Stderr  io.Writer
}

// Flags are those of every scenario that has a result.
type Flags struct {
	JSON bool   `name:"json" help:"Print JSON."`
	HTML string `name:"html" type:"path" placeholder:"FILE" help:"Also write a self-contained HTML report with plots."`
	Seed uint64 `default:"${seed=1}" help:"Random seed for readings, pauses and run order."`
}

// Result is what a scenario has found.
type Result interface {
	Report() *report.Report
}

// Run runs a scenario, unless its flags have problems, and puts out its result. A failed check is an error, after
// all is written.
func Run[C any, T Result](ctx context.Context, p Program, f Flags, cfg C, run func(context.Context, C) (T, error), problems ...error) error {
	if err := errors.Join(append(problems, f.checkHTML())...); err != nil {
		return err
	}
	if c, ok := any(&cfg).(interface{ SetSeed(uint64) }); ok {
		c.SetSeed(f.Seed)
	}
	about := report.Begin(commandLine(p.Name, os.Args[1:]), p.Version, f.Seed)
	found, err := run(ctx, cfg)
	if err != nil {
		return err
	}
	about.End()
	r := found.Report()
	r.Run = about
	return errors.Join(f.print(p, found, r), f.writeHTML(r), r.Checks.Err())
}

// checkHTML finds out before a long run that its report could not be written.
func (f Flags) checkHTML() error {
	if f.HTML == "" {
		return nil
	}
	if info, err := os.Stat(f.HTML); err == nil && info.IsDir() {
		return fmt.Errorf("--html %s is a directory: specify a file", f.HTML)
	}
	probe, err := os.CreateTemp(filepath.Dir(f.HTML), ".sluice-")
	if err != nil {
		return fmt.Errorf("--html %s: %w", f.HTML, errors.Unwrap(err))
	}
	return errors.Join(probe.Close(), os.Remove(probe.Name()))
}

func (f Flags) writeHTML(r *report.Report) error {
	if f.HTML == "" {
		return nil
	}
	var page bytes.Buffer
	if err := r.WriteHTML(&page); err != nil {
		return err
	}
	return os.WriteFile(f.HTML, page.Bytes(), 0o644)
}

func (f Flags) print(p Program, found any, r *report.Report) error {
	w := p.Stdout
	if lines, ok := found.(interface{ WriteLines(io.Writer) error }); ok {
		return lines.WriteLines(w)
	}
	if f.JSON {
		return printResultJSON(w, found, r)
	}
	for _, doubt := range r.Run.Doubts() {
		fmt.Fprintln(p.Stderr, doubt)
	}
	return r.WriteText(w)
}

// printResultJSON adds "run" and "verdict" to a result that is an object, or to each object of an array.
func printResultJSON(w io.Writer, found any, r *report.Report) error {
	b, err := json.Marshal(found)
	if err != nil {
		return fmt.Errorf("encode result: %w", err)
	}
	var doc any
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	if err := d.Decode(&doc); err != nil {
		return fmt.Errorf("encode result: %w", err)
	}
	objects, ok := doc.([]any)
	if !ok {
		objects = []any{doc}
	}
	for _, o := range objects {
		if o, ok := o.(map[string]any); ok {
			o["run"] = r.Run
			o["verdict"] = map[string]any{"passed": r.Checks.Err() == nil, "checks": append(report.Checks{}, r.Checks...)}
		}
	}
	return json.NewEncoder(w).Encode(doc)
}

var (
	// Passwords in a URL, and as a parameter or keyword of a database's address.
	passwordInURL = regexp.MustCompile(`(://[^:/@]*:).*@`)
	passwordInKey = regexp.MustCompile(`(?i)(password\s*=\s*)('(\\.|[^'])*'|[^\s&]+)`)
	plainArgument = regexp.MustCompile(`^[\w@%+=:,./-]+$`)
)

// commandLine is the command as a shell takes it, without passwords: reports are passed around.
func commandLine(program string, args []string) string {
	words := []string{program}
	for _, a := range args {
		a = passwordInKey.ReplaceAllString(passwordInURL.ReplaceAllString(a, "${1}xxxxx@"), "${1}xxxxx")
		if !plainArgument.MatchString(a) {
			a = "'" + strings.ReplaceAll(a, "'", `'\''`) + "'"
		}
		words = append(words, a)
	}
	return strings.Join(words, " ")
}
