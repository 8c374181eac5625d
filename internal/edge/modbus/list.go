package modbus

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/fieldbus"
	"github.com/sluice-iot/sluice/telemetry"
)

// ListOptions supply the conventions that a register list leaves open.
type ListOptions struct {
	// Encoding is that of a file without a byte order mark; "" is UTF-8.
	Encoding  string
	Table     string       // of rows that name none
	Numbering string       // modicon, 0, 1, or "" to infer it
	Columns   Declarations // by heading: one of ColumnMeanings
	Types     Declarations // by the vendor's name: TYPE or TYPE*MULTIPLIER
}

const modicon = "modicon"

// vendorTypes and vendorTables list the spellings of each name, after keyword.
var (
	vendorTypes = map[string]string{
		"uint16":  "u16 uint word ushort unsigned unsigned16 unsignedshort int16u enum16 bitfield16 acc16 unsignedinteger16 bitfield",
		"int16":   "s16 i16 int short signed signed16 sint16 sunssf signedinteger16",
		"uint32":  "u32 udint dword ulong unsigned32 unsignedlong int32u enum32 bitfield32 acc32 unsignedinteger32",
		"int32":   "s32 i32 dint long signed32 sint32 signedinteger32",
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
		"holding":  "holdingregister holdingregisters hr 3 03 0x03 fc3 fc03 4x modbusholdingregister",
		"input":    "inputregister inputregisters ir 4 04 0x04 fc4 fc04 3x modbusinputregister",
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

func (o *ListOptions) validate() error {
	for _, m := range o.Columns {
		if !slices.Contains(ColumnMeanings(), m) {
			return fmt.Errorf("--column: unknown meaning %q: use %s", m, strings.Join(ColumnMeanings(), ", "))
		}
	}
	for word, declared := range o.Types {
		if name, scale := o.dataType(word); dataTypes[name].size == 0 || cmp.Or(scale, "1").rational() == nil {
			return fmt.Errorf("--type: invalid type %q: use one such as uint32 or int16*0.1", declared)
		}
	}
	return nil
}

// dataType translates a vendor's type, which may imply a scale.
func (o *ListOptions) dataType(cell string) (name string, scale Literal) {
	if declared, ok := o.Types[keyword(cell)]; ok {
		name, multiplier, _ := strings.Cut(declared, "*")
		return translate(vendorTypes, name), Literal(multiplier)
	}
	return translate(vendorTypes, cell), ""
}

// listReader converts the rows of one list.
type listReader struct {
	ListOptions
	warn    func(string)
	byName  map[string][]sheetRow
	assumed map[string]bool
}

// assume states an assumption once.
func (l *listReader) assume(text string) {
	if !l.assumed[text] {
		l.assumed[text] = true
		l.warn("assuming that " + text)
	}
}

// ReadList converts a vendor's register list into copies of a device. It reports its assumptions and each skipped row to warn.
func ReadList(file io.Reader, device Device, o ListOptions, warn func(string)) (devices []Device, _ error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	list, err := readSheet(file, o.Encoding, o.Columns, warn)
	if err != nil {
		return nil, err
	}
	rows, err := list.interpret(&o, warn)
	if err != nil {
		return nil, err
	}
	if err := o.complete(rows, warn); err != nil {
		return nil, err
	}
	l := listReader{ListOptions: o, warn: warn, byName: map[string][]sheetRow{}, assumed: map[string]bool{}}
	names := fieldbus.Names{}
	for _, row := range rows {
		l.byName[row.label()] = append(l.byName[row.label()], row)
	}
	var sensors []Sensor
	for _, row := range rows {
		s, err := l.sensor(row)
		if err != nil {
			warn(fmt.Sprintf("line %d skipped (%.40q): %v", row.line, row.label(), err))
			continue
		}
		if dataTypes[s.Type].size > 1 && s.ByteOrder+device.ByteOrder == "" {
			l.assume("values of several registers have the byte order ABCD; otherwise use --byte-order")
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

// label omits the values of an enumeration that follow it.
func (r sheetRow) label() string {
	label := cmp.Or(r.cells[meansName], r.cells[meansDescription])
	label, _, _ = strings.Cut(label, ":\n")
	return label
}

func (r sheetRow) address() Literal {
	if hex := r.cells[meansHex]; hex != "" && r.cells[meansAddress] == "" {
		return Literal("0x" + strings.TrimPrefix(firstAddress(hex), "0x"))
	}
	return Literal(firstAddress(r.cells[meansAddress]))
}

func isAddress(cell string) bool {
	_, ok := Literal(cell).unsigned(32)
	return ok
}

// firstAddress returns the start of a range, without digit grouping.
func firstAddress(cell string) string {
	text := strings.ToLower(cell)
	if end := strings.IndexAny(text, "-–~/"); end > 0 {
		text = strings.TrimSpace(text[:end])
	}
	if groups := strings.FieldsFunc(text, func(r rune) bool { return keyword(string(r)) == "" }); len(groups) == 2 && len(groups[0]) <= 3 && len(groups[1]) == 3 {
		text = groups[0] + groups[1]
	}
	if digits, ok := strings.CutSuffix(text, "h"); ok {
		text = "0x" + strings.TrimPrefix(digits, "0x")
	}
	return text
}

func (o *ListOptions) table(r sheetRow) string {
	first, _, _ := strings.Cut(strings.NewReplacer(",", "/", " 0", "/", "\n", "/").Replace(r.cells[meansTable]), "/") // of function codes such as 03/06
	if whole := translate(vendorTables, r.cells[meansTable]); vendorTables[whole] != "" {
		return whole
	}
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

var (
	sizedString = regexp.MustCompile(`(?i)^string ?\[(\d+)\]$`)
	sizeInWords = regexp.MustCompile(`(?i)^(\d+) ?(w|wor.*|reg.*)?$`)
)

// setType returns the number of registers according to the list, or 0.
func (l *listReader) setType(s *Sensor, r sheetRow) (length int, _ error) {
	cell := r.cells[meansType]
	s.Type, s.Scale = l.dataType(cell)
	size := r.cells[meansLength]
	if parts := sizedString.FindStringSubmatch(s.Type); parts != nil {
		l.assume("string[N] has N registers")
		s.Type = "string"
		size = cmp.Or(size, parts[1])
	} else if strings.HasPrefix(keyword(s.Type), "str") && size != "" {
		s.Type = "string"
	}
	switch word := keyword(cell); {
	case cell == "":
		l.assume("registers without a type are uint16")
	case dataTypes[s.Type].size == 0:
		return 0, fmt.Errorf("type is %q, which is unknown: declare it with --type", cell)
	case l.Types[word] == "" && size == "" && slices.Contains([]string{"int", "uint", "long", "ulong"}, word):
		l.assume(fmt.Sprintf("the type %s is %s; otherwise use --type", cell, s.Type))
	}
	bits := r.cells[meansBits]
	if parts := sizeInWords.FindStringSubmatch(size); parts != nil {
		length, _ = strconv.Atoi(parts[1])
	} else if strings.HasPrefix(keyword(size), "bit") {
		bits = size
	}
	bits = strings.TrimSpace(strings.ReplaceAll(strings.ToLower(bits), "bit", ""))
	if strings.ContainsAny(bits, "-.:") {
		s.Bits = bits
	} else {
		s.Bit = Literal(bits)
	}
	if s.Type == "string" {
		s.Length = length
	}
	return length, nil
}

func (l *listReader) sensor(r sheetRow) (Sensor, error) {
	if r.address() == "" || r.label() == "" || keyword(r.label()) == "reserved" {
		return Sensor{}, errors.New("it is reserved, or lacks a name or address")
	}
	s := l.locate(r)
	s.Unit = r.cells[meansUnit]
	s.ByteOrder = r.cells[meansOrder]
	s.Invalid = Literal(r.cells[meansInvalid])
	if offset := decimal(r.cells[meansOffset]); offset != "0" {
		s.Offset = offset
	}
	var invalidUnit edge.FieldErrors
	fieldbus.CheckUnit(&invalidUnit, "", s.Unit)
	if len(invalidUnit) > 0 || strings.ContainsAny(s.Unit, "=;，") {
		l.assume("long texts and lists of values among the units are comments")
		s.Unit = ""
	}
	length, err := l.setType(&s, r)
	if err != nil {
		return s, err
	}
	if err := l.applyScales(&s, r); err != nil {
		return s, err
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
