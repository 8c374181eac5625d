package output

import (
	"encoding/csv"
	"io"
	"os"

	"golang.org/x/term"

	"github.com/sluice-iot/sluice/internal/lib/spreadsheet"
	"github.com/sluice-iot/sluice/internal/lib/termsafe"
)

// Commands print to these instead of os.Stdout and os.Stderr: any text may come from a device. They pass newlines, so a
// value within a line goes through Printable, as every cell of a table does.
var (
	Stdout io.Writer = termsafe.NewWriter(os.Stdout)
	Stderr io.Writer = termsafe.NewWriter(os.Stderr)
)

// Reopen makes Stdout and Stderr follow a replacement of os.Stdout and os.Stderr.
func Reopen() {
	Stdout = termsafe.NewWriter(os.Stdout)
	Stderr = termsafe.NewWriter(os.Stderr)
}

// ExactOut is standard output for documents and CSV, which programs read back: they are escaped only on a terminal.
func ExactOut() io.Writer {
	if term.IsTerminal(int(os.Stdout.Fd())) {
		return Stdout
	}
	return os.Stdout
}

// OutputFor is standard output for a value of --format.
func OutputFor(format string) io.Writer {
	if format == "csv" {
		return ExactOut()
	}
	return Stdout
}

// WriteTexts writes a row of texts that no spreadsheet takes for formulas. Flush reports errors.
func WriteTexts(w *csv.Writer, cells ...string) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = spreadsheet.Protect(cell)
	}
	_ = w.Write(row)
}
