// Package datafile reads files of measurements as people have them: exports of spreadsheets, databases, loggers and
// portals, JSON, Excel workbooks, Parquet and InfluxDB line protocol.
//
// Open finds out a Format: packing, encoding, separator, header, the marks in numbers, how times are written, and what
// each column is. A file is read to its end for that, because the last line can decide: whether 1/2/2026 is in January,
// or that a column has numbers after all. Rows then reads it again in that format, a row at a time. Memory depends on
// the number of columns, not on the length of the file.
//
// What the file leaves open is an error that names the option to settle it, never a silent guess. With Options.Judge,
// for the detector, which stores nothing, the likelier reading is taken and noted.
//
// A cell that cannot be read costs itself, a row without a time or with another number of fields costs itself, and
// both are reported by Row. A File and its Rows belong to one goroutine; File.Read may be called from others.
//
//	f, err := datafile.Open(datafile.Options{Path: "house.csv", Format: datafile.Format{DeviceID: "meter"}})
//	if err != nil { return err }
//	defer f.Close()
//	rows, err := f.Rows()
//	for err == nil { err = rows.Next(&row) } // io.EOF in the end
//
// FORMAT.md describes the file of a Format, and DESIGN.md how times and series are detected.
package datafile
