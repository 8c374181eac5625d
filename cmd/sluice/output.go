package main

import (
	"encoding/csv"
	"io"
	"os"

	"golang.org/x/term"

	"github.com/sluice-iot/sluice/internal/spreadsheet"
	"github.com/sluice-iot/sluice/internal/termsafe"
)

// Commands print to these instead of os.Stdout and os.Stderr: any text may come from a device. They pass newlines, so a
// value within a line goes through printable, as every cell of a table does.
var (
	stdout io.Writer = termsafe.NewWriter(os.Stdout)
	stderr io.Writer = termsafe.NewWriter(os.Stderr)
)

// exactOut is standard output for documents and CSV, which programs read back: they are escaped only on a terminal.
func exactOut() io.Writer {
	if term.IsTerminal(int(os.Stdout.Fd())) {
		return stdout
	}
	return os.Stdout
}

// outputFor is standard output for a value of --format.
func outputFor(format string) io.Writer {
	if format == "csv" {
		return exactOut()
	}
	return stdout
}

// writeTexts writes a row of texts that no spreadsheet takes for formulas. Flush reports errors.
func writeTexts(w *csv.Writer, cells ...string) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = spreadsheet.Protect(cell)
	}
	_ = w.Write(row)
}
