package datafile

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// decider turns what is said and what the rows show into a format.
type decider struct {
	file    *File
	opt     *Options
	f       *Format
	p       *profile
	names   []string
	header  []string // names as the input has them
	labels  []label
	times   []*candidate // the chosen ones
	notes   []string     // what a person should know
	left    []string     // what is left out although it may say something
	several int          // column of devices that are read as one, -1 for none

	typed     []int    // see findTyped
	unitCells []string // the line of units below the header
}

func (d *decider) note(format string, args ...any) {
	d.notes = append(d.notes, fmt.Sprintf(format, args...))
}

// unclear is what only the user can know: an error, or a note where nothing is stored.
func (d *decider) unclear(format string, args ...any) error {
	if !d.opt.Judge {
		return fmt.Errorf(format, args...)
	}
	d.note(format, args...)
	return nil
}

func (d *decider) decide() error {
	if err := d.unique(); err != nil {
		return err
	}
	steps := []func() error{d.mapped, d.findTyped, d.namedQuality, d.time, d.marks, d.device, d.form, d.check, d.checkTime, d.markers, d.collisions}
	if d.f.Topics {
		steps = []func() error{d.mapped, d.time, d.topics, d.checkTime}
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// unique creates the columns. Only times, the values after them, qualities, units and columns that are not selected may repeat
// a name, and are numbered.
func (d *decider) unique() error {
	d.header, d.names = d.names, slices.Clone(d.names)
	for i, name := range d.header {
		d.f.Columns = append(d.f.Columns, Column{Name: name})
		at := slices.Index(d.header, name)
		if at == i || name == "" {
			continue
		}
		if len(d.opt.Sensors) > 0 && !slices.Contains(d.opt.Sensors, name) {
			d.rename(i, name)
			continue
		}
		if c := &d.p.columns[i]; c.both == 0 && !(at > 0 && d.p.columns[at-1].both > 0 && d.p.columns[i-1].both > 0) && !hasWord(name, slices.Concat(timeWords, qualityWords, unitNames)) {
			return fmt.Errorf("columns %d and %d are both named %q: rename them with --no-header and --columns, or select others with --sensors", at+1, i+1, name)
		}
		d.rename(i, name)
	}
	return nil
}

// rename names a column, adding its position if the name is taken.
func (d *decider) rename(i int, name string) {
	if slices.Contains(d.names, name) {
		name = numberedName(name, i)
	}
	d.names[i], d.f.Columns[i].Name = name, name
}

func numberedName(name string, column int) string { return fmt.Sprintf("%s (%d)", name, column+1) }

func (d *decider) skip(i int, why string) { d.f.Columns[i].Is, d.f.Columns[i].Why = IsSkip, why }

// freeWhere returns the columns without a role that pass a test.
func (d *decider) freeWhere(test func(int) bool) (columns []int) {
	for i := range d.names {
		if !d.used(i) && test(i) {
			columns = append(columns, i)
		}
	}
	return columns
}

// mapped applies --map.
func (d *decider) mapped() error {
	for i, name := range d.names {
		if slices.ContainsFunc(d.opt.Attributes, func(a string) bool { return strings.EqualFold(a, strings.TrimPrefix(name, "metadata.")) }) {
			d.f.Columns[i].Is = IsAttribute
		}
	}
	for _, m := range d.opt.Map {
		at := strings.LastIndexByte(m, '=')
		i, err := d.f.column("map", m[:at])
		if err != nil {
			return err
		}
		c := &d.f.Columns[i]
		switch c.Is = m[at+1:]; c.Is {
		case IsTime:
			d.f.Time = strings.TrimPrefix(d.f.Time+" "+braced(c.Name), " ")
		case IsDevice:
			d.f.Device = strings.TrimPrefix(d.f.Device+"."+braced(c.Name), ".")
		}
	}
	return nil
}

func braced(name string) string { return "{" + name + "}" }

// used reports that a column is time, device or mapped.
func (d *decider) used(i int) bool {
	name := d.names[i]
	return d.f.Columns[i].Is != "" || name != "" && (d.f.Time == name || d.f.Device == name ||
		strings.Contains(d.f.Time, braced(name)) || strings.Contains(d.f.Device, braced(name)))
}

// free is find among the columns that have no part yet.
func (d *decider) free(names []string) int {
	columns := slices.Clone(d.names)
	for i := range columns {
		if d.used(i) {
			columns[i] = ""
		}
	}
	return find(columns, names)
}

// marks decides what , and . are, for the whole file.
func (d *decider) marks() error {
	var decimal, thousands, either [2]int64
	unclear := -1
	mixed := false // a column has 1.234 beside 999
	for i := range d.p.columns {
		c := &d.p.columns[i]
		if is := d.f.Columns[i].Is; d.used(i) && is != IsValue && !isSensor(is) || c.both+c.dated+c.clocked > c.numbers {
			continue
		}
		for k := range 2 {
			decimal[k], thousands[k], either[k] = decimal[k]+c.decimal[k], thousands[k]+c.thousands[k], either[k]+c.either[k]
			if c.either[k] > 0 && unclear < 0 {
				unclear, mixed = i, c.plainInts > 0
			}
		}
	}
	comma := d.f.Decimal == ","
	switch {
	case d.f.Decimal != "":
	case decimal[0] != decimal[1]:
		comma = decimal[0] > decimal[1]
	case decimal[0] > 0:
		comma = d.f.Delimiter == ";"
	case thousands[0] != thousands[1]:
		comma = thousands[1] > thousands[0]
	case either[0] > 0 && d.f.Delimiter != ";" || (mixed || either[1] > 0) && d.f.Delimiter == ";" && !d.opt.Judge:
		name := d.names[unclear]
		if err := d.unclear("column %s has numbers like %s, with an ambiguous separator: set the decimal separator with --decimal . or --decimal ,", shown(name), d.example(unclear)); err != nil {
			return err
		}
		for i := range d.p.columns {
			if d.p.columns[i].either[0] > 0 && d.f.Columns[i].Is == "" {
				d.f.Columns[i].Is, d.f.Columns[i].Why = IsSkip, "ambiguous decimal separator"
			}
		}
	default: // who separates fields with semicolons does so for the sake of the comma
		comma = either[0] > 0
	}
	d.f.Decimal, d.f.Thousands = ".", ""
	if other := 0; comma {
		d.f.Decimal = ","
		if other = 1; thousands[other]+either[other] > 0 {
			d.f.Thousands = "."
		}
	} else if thousands[other]+either[other] > 0 && either[other] < thousands[other]+either[other]+decimal[1] {
		d.f.Thousands = ","
	}
	return nil
}

// example is a number of a column that can be read in two ways.
func (d *decider) example(column int) string {
	for _, row := range d.p.rows {
		if column < len(row) {
			if n, ok := parseNumeral([]byte(row[column])); ok && n.read().either != 0 {
				return row[column]
			}
		}
	}
	return "1,234"
}

// device finds the column that names the device.
func (d *decider) device() error {
	if d.f.DeviceID != "" {
		return d.others()
	}
	if d.f.Device != "" {
		return nil // checked when it is used
	}
	if d.opt.Judge {
		d.f.DeviceID = "file"
		return d.others()
	}
	i := d.free(deviceNames)
	if i >= 0 && plainName(d.names[i]) == "id" {
		if c := &d.p.columns[i]; c.whole && c.once && c.seen > 1 {
			return fmt.Errorf("no device column found: %s looks like a row number, as every value is unique; use --device-id, or --device %[1]s if these are device ids", d.names[i])
		}
	}
	if i < 0 {
		return fmt.Errorf("no device column found: use --device (a column or a template like pump-{column}) or --device-id; the columns are %s", listed(d.names))
	}
	if doubt := d.deviceDoubt(i); doubt != "" {
		return fmt.Errorf("no device column found: %s %s; use --device-id, --device with another column, or --device %[1]s if these are device ids", d.names[i], doubt)
	}
	d.f.Device = d.names[i]
	d.f.Columns[i].Is = IsDevice
	return nil
}

// isReplacedDevice reports whether a column names the file's only device, to which --device-id gives another name.
func (d *decider) isReplacedDevice(name string) bool {
	i := slices.Index(d.names, name)
	return d.f.DeviceID != "" && i >= 0 && nameIs(name, []string{"deviceid", "device"}) && !d.p.columns[i].varies()
}

// roundedID matches a long number that a spreadsheet has shortened, such as 8.61234E+14.
var roundedID = regexp.MustCompile(`^[0-9][.,][0-9]+E\+[0-9]+$`)

// deviceDoubt says why a column may not name the devices despite its name, or returns "".
func (d *decider) deviceDoubt(i int) string {
	const uniqueRowsMin, keyBytesMin = 20, 24 // a few distinct names are usual, unless they are as long as a generated key
	c, rows := &d.p.columns[i], d.p.rows
	distinct, shortest := map[string]bool{}, keyBytesMin
	for _, row := range rows {
		cell := cellAt(row, i)
		if roundedID.MatchString(cell) {
			return fmt.Sprintf("has numbers like %s, whose last digits a spreadsheet has dropped", cell)
		}
		distinct[cell] = true
		shortest = min(shortest, len(cell))
	}
	switch {
	case plainName(d.names[i]) != "id":
	case c.empty > c.filled():
		return "is empty in most rows"
	case len(distinct) == len(rows) && (len(rows) >= uniqueRowsMin || len(rows) > 1 && shortest == keyBytesMin):
		return "looks like the key of a record, as every value is unique"
	}
	return ""
}

// others refuses to store several devices as one.
func (d *decider) others() error {
	i := d.free([]string{"deviceid", "device", "machineid", "machine", "unitid", "sensorid"})
	if i < 0 || d.f.Columns[i].Is != "" {
		return nil
	}
	if !d.p.columns[i].varies() || d.stateLike(i) || nameIs(d.names[i], []string{"sensorid"}) && d.free(valueNames) >= 0 {
		return nil
	}
	if c := &d.p.columns[i]; c.texts == 0 && !c.whole || slices.Contains(d.opt.Sensors, d.names[i]) { // a measurement
		return nil
	}
	if !d.opt.Judge {
		return fmt.Errorf("column %s has several devices, which --device-id would merge: use --device %[1]s instead, or add --map %[1]s=@sensor; --map %[1]s=@skip merges them", argument(shown(d.names[i])))
	}
	d.several = i
	d.note("column %s has several devices, read as one: use --device %[1]s to separate them", d.names[i])
	return nil
}

// form tells whether a row has a value for each sensor, or names the sensor of its only one.
func (d *decider) form() error {
	if d.role(IsSensor) < 0 {
		if i := d.sensorColumn(); i >= 0 {
			d.f.Columns[i].Is = IsSensor
		} else if value := d.role(IsValue); value >= 0 {
			return fmt.Errorf("--map: column %s holds the value, but no column holds the sensor name: add --map COLUMN=@sensor", d.names[value])
		}
	}
	d.quality()
	d.units()
	if err := d.series(); err != nil {
		return err
	}
	if d.role(IsSensor) >= 0 {
		return d.long()
	}
	return d.wide()
}

func (d *decider) role(is string) int {
	return slices.IndexFunc(d.f.Columns, func(c Column) bool { return c.Is == is })
}

// numeric reports whether a column is one of numbers. A word that stands for no number, also for a long time,
// does not make it one of text.
func (d *decider) numeric(i int) bool {
	c := &d.p.columns[i]
	n := c.numbers + c.bools
	switch {
	case d.hasHemispheres(i):
		return true
	case c.mixed():
		return false
	case n >= c.texts && (n > 0 || c.texts == 0):
		return true
	case !d.opt.Judge && c.switches == c.texts && len(c.words) > 1:
		return true
	}
	return n >= 10 && len(c.words) <= 8
}

// durations are columns of 0:05:46, of which nobody knows whether they are hours or minutes.
const durations = "times of day or durations"

const binaryData = "binary data"

// why says what a column is that holds no measurements, "" for one that may hold some.
func (d *decider) why(i int) string {
	c, name := &d.p.columns[i], d.names[i]
	whole := c.whole && c.numbers > 0 && c.bools == 0
	switch {
	case d.f.Influx && slices.Contains(influxNames, name):
		return "InfluxDB metadata"
	case strings.HasPrefix(name, "metadata.") && d.f.Kind != KindCSV:
		return "metadata"
	case c.dated+c.both > 0 && c.dated+c.both >= min(c.filled(), datesRows)*9/10 && c.texts > c.numbers:
		if nameIs(name, endNames) {
			return "interval end"
		}
		return "additional timestamp"
	case c.clocked > 0 && c.clocked >= min(c.filled(), datesRows)*9/10 && c.texts > c.numbers:
		return durations
	case name == "" && c.filled() == 0:
		return "empty"
	case c.texts > 0 && d.mostly(i, func(cell string) bool { return strings.HasPrefix(cell, binaryPrefix) }):
		return binaryData
	case c.otherTime:
		return "additional timestamp"
	case name == "__index_level_0__" && whole, name == indexName && whole && d.f.Kind == KindJSON && i == 0 && !strings.HasSuffix(d.f.Records, "[]"):
		return "row number"
	case i == 0 && whole && d.numbersRowsUnderLabel():
		return "row number"
	case d.opt.Judge:
		return ""
	case whole && (c.once || c.rising) && c.seen > 1 && nameIs(name, rowNames), name == "" && c.rising && whole:
		return "row number"
	case whole && nameIs(name, timeNames) && d.epochs(i):
		return "additional timestamp"
	case whole && identifies(name):
		return "identifier"
	}
	return ""
}

// identifies reports that numbers of such a name say which thing it is.
func identifies(name string) bool {
	return nameIs(name, identifierNames) || strings.HasSuffix(strings.ToLower(name), "_id") || strings.HasSuffix(name, "Id") || strings.HasSuffix(name, " id") || strings.HasSuffix(name, " ID")
}

func (d *decider) epochs(i int) bool {
	for _, row := range d.p.rows {
		if i < len(row) && row[i] != "" && !epochLike(row[i]) {
			return false
		}
	}
	return true
}

// isSensor reports that a column's part is the name of a sensor.
func isSensor(is string) bool {
	return is != "" && is != IsQuality && is != IsAlternative && !slices.Contains(mappable, is)
}

// check refuses what no message can hold.
func (d *decider) check() error {
	n := 0
	for i, c := range d.f.Columns {
		if !isSensor(c.Is) {
			continue
		}
		n++
		if !validSensor(c.Is) {
			return fmt.Errorf("column %d: invalid sensor name %q (must be 1 to %d bytes of UTF-8 without control characters): rename it with --map, or with --no-header and --columns, or select other columns with --sensors (--value for detect)", i+1, c.Is, telemetry.NameBytesMax)
		}
	}
	for _, s := range d.opt.Sensors {
		if _, err := d.f.column("sensors", s); err != nil {
			return err
		}
	}
	if n == 0 && d.role(IsValue) < 0 {
		for i := range d.p.columns {
			if c := &d.p.columns[i]; c.mixed() {
				return fmt.Errorf("no column can be stored: the numbers of %s are in %s, which cannot be converted; --sensors %[1]s stores those in %[3]s", shown(d.names[i]), listed(c.units), c.unit())
			}
		}
		return fmt.Errorf("no numeric columns found: select columns with --sensors (--value for detect); the columns are %s", listed(d.names))
	}
	if n > telemetry.SensorsMax {
		return fmt.Errorf("%d sensor columns exceed the limit of %d: select columns with --sensors (--value for detect)", n, telemetry.SensorsMax)
	}
	return nil
}

// validSensor applies the rules of the message format to a sensor's name.
func validSensor(name string) bool {
	return name != "" && len(name) <= telemetry.NameBytesMax && strings.ToValidUTF8(name, "") == name && !strings.ContainsFunc(name, func(r rune) bool { return r < 0x20 || r >= 0x7f && r < 0xa0 })
}
