package modbus

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/fieldbus"
	"github.com/sluice-iot/sluice/telemetry"
)

// ListOptions supply the conventions that a register list leaves open.
type ListOptions struct {
	Table     string // of rows that name none
	Numbering string // modicon, 0, 1, or "" to infer it
}

const modicon = "modicon"

// vendorTypes and vendorTables list the spellings of each name, after keyword.
var (
	vendorTypes = map[string]string{
		"uint16":  "u16 uint word ushort unsigned unsigned16 unsignedshort int16u enum16 bitfield16 acc16",
		"int16":   "s16 i16 int short signed signed16 sint16 sunssf",
		"uint32":  "u32 udint dword ulong unsigned32 unsignedlong int32u enum32 bitfield32 acc32",
		"int32":   "s32 i32 dint long signed32 sint32",
		"uint64":  "u64 ulint int64u acc64",
		"int64":   "s64 i64 lint",
		"float32": "f32 float real single ieee754 32bitfloat",
		"float64": "f64 double lreal",
		"bool":    "bit boolean",
		"string":  "str ascii char text utf8",
	}
	vendorTables = map[string]string{
		"coil":     "coils 1 01 0x01 fc1 fc01 0x",
		"discrete": "discreteinput discreteinputs di 2 02 0x02 fc2 fc02 1x",
		"holding":  "holdingregister holdingregisters hr 3 03 0x03 fc3 fc03 4x",
		"input":    "inputregister inputregisters ir 4 04 0x04 fc4 fc04 3x",
	}
)

func translate(spellings map[string]string, text string) string {
	for name, others := range spellings {
		if word := keyword(text); word == name || slices.Contains(strings.Fields(others), word) {
			return name
		}
	}
	return text
}

// ReadList converts a vendor's register list into copies of a device. It reports its assumptions and each skipped row to warn.
func ReadList(file io.Reader, device Device, o ListOptions, warn func(string)) (devices []Device, _ error) {
	rows, err := readSheet(file, warn)
	if err != nil {
		return nil, err
	}
	if err := o.complete(rows, warn); err != nil {
		return nil, err
	}
	byName, names := map[string]sheetRow{}, fieldbus.Names{}
	for _, row := range rows {
		byName[row.label()] = row
	}
	var sensors []Sensor
	for _, row := range rows {
		s, err := o.sensor(row, byName)
		if err != nil {
			warn(fmt.Sprintf("line %d skipped (%.40q): %v", row.line, row.label(), err))
			continue
		}
		s.Name = names.Add(row.label())
		sensors = append(sensors, s)
	}
	if len(sensors) == 0 {
		return nil, errors.New("no row describes a valid register")
	}
	for part := range slices.Chunk(sensors, telemetry.SensorsMax) {
		d := device
		d.Device, d.Sensors = fieldbus.PartID(device.Device, len(devices)), part
		devices = append(devices, d)
	}
	return devices, nil
}

func (r sheetRow) label() string { return cmp.Or(r.cells["name"], r.cells["description"]) }

// address returns the first address of a range, without digit grouping.
func (r sheetRow) address() Literal {
	text := strings.ToLower(cmp.Or(r.cells["address"], r.cells["hex"]))
	if end := strings.IndexAny(text, "-–~/"); end > 0 {
		text = strings.TrimSpace(text[:end])
	}
	if groups := strings.FieldsFunc(text, func(r rune) bool { return keyword(string(r)) == "" }); len(groups) == 2 && len(groups[0]) <= 3 && len(groups[1]) == 3 {
		text = groups[0] + groups[1]
	}
	if digits, ok := strings.CutSuffix(text, "h"); text != "" && (ok || r.cells["address"] == "") {
		text = "0x" + strings.TrimPrefix(digits, "0x")
	}
	return Literal(text)
}

func (o *ListOptions) table(r sheetRow) string {
	first, _, _ := strings.Cut(strings.ReplaceAll(r.cells["table"], ",", "/"), "/") // of function codes such as 03/06
	return translate(vendorTables, cmp.Or(first, o.Table))
}

func (o *ListOptions) complete(rows []sheetRow, warn func(string)) error {
	votes, tables := 0, false
	for _, r := range rows {
		tables = tables || o.table(r) != ""
		if t, _, ok := parseModicon(string(r.address())); ok && (o.table(r) == "" || o.table(r) == string(t)) {
			votes++
		} else if _, ok := r.address().unsigned(16); ok {
			votes--
		}
	}
	switch {
	case len(rows) == 0:
		return errors.New("no rows follow the header")
	case !slices.Contains([]string{"", modicon, "0", "1"}, o.Numbering):
		return errors.New("--numbering must be modicon, 0 or 1")
	case o.Numbering == "" && votes > 0:
		o.Numbering = modicon
		warn("assuming Modicon numbers, where 40001 is holding register 0; otherwise use --numbering and --table")
	case o.Numbering != modicon && !tables:
		return errors.New("the list does not name the table of its addresses: use --table holding or --table input")
	case o.Numbering == "":
		warn("assuming that addresses count from 0; otherwise use --numbering 1")
	}
	return nil
}

func (o *ListOptions) locate(r sheetRow) Sensor {
	address := r.address()
	if o.Numbering == modicon {
		if o.table(r) == string(coils) { // spreadsheets drop leading zeros
			address = Literal(fmt.Sprintf("%05s", address))
		}
		return Sensor{Register: address}
	}
	if n, ok := address.unsigned(17); ok && o.Numbering == "1" {
		address = Literal(strconv.Itoa(int(n) - 1))
	}
	return Sensor{Table: o.table(r), Address: address}
}

func (o *ListOptions) sensor(r sheetRow, byName map[string]sheetRow) (Sensor, error) {
	if r.address() == "" || r.label() == "" || keyword(r.label()) == "reserved" {
		return Sensor{}, errors.New("it is reserved, or lacks a name or address")
	}
	s := o.locate(r)
	s.Type, s.Unit, s.ByteOrder, s.Invalid = translate(vendorTypes, r.cells["type"]), r.cells["unit"], r.cells["order"], Literal(r.cells["invalid"])
	if s.Bit = Literal(r.cells["bits"]); strings.ContainsAny(string(s.Bit), "-.:") {
		s.Bit, s.Bits = "", string(s.Bit)
	}
	s.Scale, s.Offset = decimal(r.cells["scale"]), decimal(r.cells["offset"])
	if factor, ok := byName[r.cells["scale"]]; ok && s.Scale != "" && s.Scale.rational() == nil {
		at := o.locate(factor)
		s.Scale, s.ScaleFactor = "", at.Register+at.Address
	}
	if divisor := decimal(r.cells["divisor"]); divisor != "" && divisor != "1" {
		if d := fieldbus.Number(string(divisor)); d == nil || !d.IsInt() {
			return s, fmt.Errorf("cannot divide by the gain %q: if it is a multiplier, rename the column to scale", divisor)
		}
		s.Scale = cmp.Or(s.Scale, "1") + "/" + divisor
	}
	if s.Scale == "1" {
		s.Scale = ""
	}
	if s.Offset == "0" {
		s.Offset = ""
	}
	length, _ := strconv.Atoi(r.cells["length"])
	if s.Type == "string" {
		s.Length = length
	}
	var errs edge.FieldErrors
	if p := s.compile(&errs, ""); len(errs) > 0 {
		return s, errors.New(strings.TrimLeft(errs[0].Path+" "+errs[0].Message, ". "))
	} else if length > 0 && length != p.size {
		return s, fmt.Errorf("its length is %d, but %s has %d registers", length, cmp.Or(s.Type, "uint16"), p.size)
	}
	return s, nil
}

// decimal accepts a decimal comma and a multiplication sign. An ambiguous number such as 1,000 stays invalid.
func decimal(text string) Literal {
	text = strings.ReplaceAll(strings.TrimLeft(strings.Join(strings.Fields(text), ""), "x×*"), "−", "-")
	if whole, ok := strings.CutSuffix(strings.ReplaceAll(text, ".", ","), ",000"); ok && whole != "0" {
		return Literal(whole + ",000")
	}
	return Literal(strings.ReplaceAll(text, ",", "."))
}
