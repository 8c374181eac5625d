package datafile

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// decider turns what is said and what the rows show into a format.
type decider struct {
	opt     *Options
	f       *Format
	p       *profile
	names   []string
	notes   []string // what a person should know
	left    []string // what is left out although it may say something
	several int      // column of devices that are read as one, -1 for none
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
	for _, step := range []func() error{d.mapped, d.time, d.marks, d.device, d.form, d.check} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (d *decider) unique() error {
	for i, c := range d.names {
		if at := slices.Index(d.names, c); at != i && c != "" {
			return fmt.Errorf("columns %d and %d are both named %q: rename them with --no-header and --columns", at+1, i+1, c)
		}
	}
	for _, n := range d.names {
		d.f.Columns = append(d.f.Columns, Column{Name: n})
	}
	return nil
}

// mapped applies --map.
func (d *decider) mapped() error {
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
	case either[0] > 0 && d.f.Delimiter != ";" || mixed && d.f.Delimiter == ";" && !d.opt.Judge:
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
	d.f.Device = d.names[i]
	d.f.Columns[i].Is = IsDevice
	return nil
}

// others says that a file read as one device has a column that tells several apart.
func (d *decider) others() error {
	i := d.free([]string{"deviceid", "device", "machineid", "machine", "unitid", "sensorid"})
	if i < 0 || d.f.Columns[i].Is != "" {
		return nil
	}
	ids := map[string]bool{}
	for _, row := range d.p.rows {
		if i < len(row) {
			ids[row[i]] = true
		}
	}
	if len(ids) < 2 || nameIs(d.names[i], []string{"sensorid"}) && d.free(valueNames) >= 0 {
		return nil
	}
	d.several = i
	d.note("column %s has several devices, read as one: use --device %[1]s to separate them", d.names[i])
	if !d.opt.Judge {
		d.f.Columns[i].Is, d.f.Columns[i].Why = IsSkip, "several devices, read as one"
	}
	return nil
}

// form tells whether a row has a value for each sensor, or names the sensor of its only one.
func (d *decider) form() error {
	sensor, value := d.role(IsSensor), d.role(IsValue)
	said := len(d.opt.Sensors) > 0
	if sensor < 0 && !said {
		sensor = d.sensorColumn()
	}
	if sensor < 0 {
		if value >= 0 {
			return fmt.Errorf("--map: column %s holds the value, but no column holds the sensor name: add --map COLUMN=@sensor", d.names[value])
		}
		if err := d.series(); err != nil {
			return err
		}
		return d.wide()
	}
	d.f.Columns[sensor].Is = IsSensor
	return d.long(value)
}

func (d *decider) role(is string) int {
	return slices.IndexFunc(d.f.Columns, func(c Column) bool { return c.Is == is })
}

// sensorColumn is the column that names the sensor of a row, -1 in a file with a column for each.
func (d *decider) sensorColumn() int {
	value := d.role(IsValue)
	if value < 0 {
		value = d.free(valueNames)
	}
	for _, n := range sensorNames {
		i := d.free([]string{n})
		if i < 0 || i == value {
			continue
		}
		c := &d.p.columns[i]
		if c.texts == 0 && !d.tells(i) || c.texts > 0 && c.both+c.dated+c.clocked > c.texts {
			continue
		}
		// What has a name like type or tag may say something else: it names a sensor if it differs at one time.
		if sure := slices.Index(sensorNames, n) < slices.Index(sensorNames, "name") || c.changed > 0 || c.texts == 0; value >= 0 && sure {
			return i
		}
		if value < 0 && (d.aggregates(i) || d.nameless(i)) {
			return i
		}
	}
	return -1
}

// aggregates reports that all numbers of a row are figures like avg and max.
func (d *decider) aggregates(except int) bool {
	n := 0
	for i := range d.names {
		if i == except || d.used(i) || !d.numeric(i) {
			continue
		}
		if !nameIs(d.names[i], aggregateNames) {
			return false
		}
		n++
	}
	return n > 0
}

// nameless reports that the numbers of a row have no name but that of another column.
func (d *decider) nameless(except int) bool {
	n := 0
	for i, name := range d.names {
		if i == except || d.used(i) || !d.numeric(i) {
			continue
		}
		if len(name) < 2 || name[0] != 'c' || !isDigits([]byte(name[1:])) {
			return false
		}
		n++
	}
	return n == 1 && d.f.Kind != KindCSV
}

// series refuses to mix what a column without a known name tells apart.
func (d *decider) series() error {
	for i := range d.names {
		c := &d.p.columns[i]
		text := c.texts > 1 && c.texts >= c.numbers && len(c.words) > 1 && c.changed > 0 && c.changed >= c.same && c.same*10 >= c.texts && c.both+c.dated+c.clocked <= c.texts/2
		if d.used(i) || i == d.several || nameIs(d.names[i], besideNames) || !text && !d.tells(i) || d.ofDevice(i) {
			continue
		}
		if err := d.unclear("column %s has several values for the same time, so it distinguishes series: specify its role with --device %[1]s, --map %[1]s=@sensor, or --map %[1]s=@skip", shown(d.names[i])); err != nil {
			return err
		}
	}
	return nil
}

// collides reports that rows of one time, device and sensor differ in a column.
func (d *decider) collides(column int) bool {
	var key []int
	for i, c := range d.f.Columns {
		if c.Is == IsTime || c.Is == IsDevice || c.Is == IsSensor {
			key = append(key, i)
		}
	}
	has := map[string]string{}
	for _, row := range slices.Concat(d.p.rows, d.p.starts, d.p.spread) {
		id := ""
		for _, i := range key {
			if i < len(row) {
				id += row[i] + "\x00"
			}
		}
		if column >= len(row) {
			continue
		}
		if known, ok := has[id]; ok && known != row[column] {
			return true
		}
		has[id] = row[column]
	}
	return false
}

// tells reports that a column of integers numbers what is measured: the rows of one time begin with the same
// number each time and have no number twice.
func (d *decider) tells(column int) bool {
	c := &d.p.columns[column]
	if d.opt.Judge || !c.whole || c.numbers == 0 || c.texts > 0 || len(d.p.times) == 0 {
		return false
	}
	var first, now string
	groups, again := 0, 0
	seen := map[string]bool{}
	for _, row := range d.p.rows {
		at := ""
		for _, t := range d.p.times {
			if t < len(row) {
				at += row[t]
			}
		}
		if column >= len(row) || at == "" {
			return false
		}
		switch x := row[column]; {
		case groups == 0 || at != now:
			if groups > 0 && x != first {
				return false
			}
			first, now = x, at
			groups++
			clear(seen)
			seen[x] = true
		case seen[x]:
			return false
		default:
			seen[x] = true
			again++
		}
	}
	return groups > 1 && again >= groups-1
}

// ofDevice reports that every device has one value of a column only: its room, its model.
func (d *decider) ofDevice(column int) bool {
	if d.f.Device == "" {
		return false
	}
	parts, err := d.f.template("device", d.f.Device)
	if err != nil {
		return false
	}
	has := map[string]string{}
	for _, row := range append(d.p.rows[:len(d.p.rows):len(d.p.rows)], d.p.spread...) {
		if column >= len(row) {
			continue
		}
		id := d.join(parts, row)
		if known, ok := has[id]; ok && known != row[column] {
			return false
		}
		has[id] = row[column]
	}
	return len(has) > 1
}

// long settles a file with one value a row, or with figures of one sensor.
func (d *decider) long(value int) error {
	if value < 0 {
		if value = d.free(valueNames); value >= 0 {
			d.f.Columns[value].Is = IsValue
		}
	}
	for i := range d.names {
		if d.used(i) || nameIs(d.names[i], besideNames) || d.p.columns[i].texts == 0 || !d.collides(i) {
			continue
		}
		if err := d.unclear("column %s distinguishes several series of one sensor: specify its role with --device %[1]s, --map %[1]s=@sensor, or --map %[1]s=@skip", shown(d.names[i])); err != nil {
			return err
		}
	}
	for i := range d.names {
		c := &d.f.Columns[i]
		switch {
		case d.used(i):
		case value < 0 && d.numeric(i):
			c.Is = IsValue
		default:
			c.Is, c.Why = IsSkip, d.why(i)
			if c.Why == "" {
				c.Why = "not the value column"
				if !nameIs(d.names[i], besideNames) {
					d.left = append(d.left, d.names[i])
				}
			}
		}
	}
	if d.role(IsValue) < 0 {
		return fmt.Errorf("column %s holds sensor names, but no value column was found: specify it with --map COLUMN=@value; the columns are %s", d.names[d.role(IsSensor)], listed(d.names))
	}
	for i := range d.f.Columns {
		c := &d.p.columns[i]
		if d.f.Columns[i].Is != IsValue {
			continue
		}
		d.f.Words = d.f.Words || c.switches > 0
		if c.prefixesDiffer() {
			d.f.Columns[i].Unit = plainUnits
			d.note("column %s has numbers in %s: they are converted to unprefixed units", shown(d.names[i]), listed(c.units))
		}
	}
	return nil
}

// numeric reports whether a column is one of numbers. A word that stands for no number, also for a long time,
// does not make it one of text.
func (d *decider) numeric(i int) bool {
	c := &d.p.columns[i]
	n := c.numbers + c.bools
	switch {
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

// wide settles a file with a column for each sensor.
func (d *decider) wide() error {
	var text, labels, counters []string
	numbered := []int{}
	for i := range d.names {
		c, name := &d.f.Columns[i], d.names[i]
		said := len(d.opt.Sensors) == 0
		switch {
		case d.used(i) && !slices.Contains(d.opt.Sensors, name):
			if c.Is == "" {
				c.Is = IsTime
				if d.f.Device == name || strings.Contains(d.f.Device, braced(name)) {
					c.Is = IsDevice
				}
			}
			if isSensor(c.Is) {
				d.value(i)
			}
			continue
		case !said && slices.Contains(d.opt.Sensors, name):
			c.Is = name
		case !said:
			c.Is = IsSkip
			continue
		default:
			if c.Why = d.why(i); c.Why != "" {
				c.Is = IsSkip
				if c.Why == "additional timestamp" || c.Why == durations {
					text = append(text, name)
				}
				continue
			}
			if !d.numeric(i) {
				c.Is, c.Why = IsSkip, "text"
				if d.p.columns[i].mixed() {
					c.Why = fmt.Sprintf("numbers in %s, which cannot be converted", strings.Join(d.p.columns[i].units, " and "))
				}
				text = append(text, name)
				continue
			}
			if d.opt.Judge {
				switch {
				case name == "" || strings.HasPrefix(name, "Unnamed:"):
					c.Is = IsSkip
					continue
				case d.label(i):
					c.Is, c.Why = IsSkip, "a label"
					labels = append(labels, name)
					continue
				case d.counting(i):
					c.Is, c.Why = IsSkip, "row number or clock"
					counters, numbered = append(counters, name), append(numbered, i)
					continue
				}
			}
			if c.Is = name; name == "" {
				c.Is = fmt.Sprintf("c%d", i+1)
				d.note("column %d has no name and is stored as %s: rename it with --map", i+1, c.Is)
			}
		}
		d.value(i)
	}
	if len(counters) > 0 && !slices.ContainsFunc(d.f.Columns, func(c Column) bool { return isSensor(c.Is) }) { // nothing else is there
		for _, i := range numbered {
			d.f.Columns[i].Is, d.f.Columns[i].Why = d.names[i], ""
		}
		counters = nil
	}
	if len(labels) > 0 {
		d.note("treated as labels and not scored: %s", listed(labels))
	}
	if len(counters) > 0 {
		d.note("treated as a row number or clock and not scored: %s", listed(counters))
	}
	d.left = append(d.left, text...)
	return nil
}

// isSensor reports that a column's part is the name of a sensor.
func isSensor(is string) bool {
	return is != "" && !slices.Contains([]string{IsTime, IsDevice, IsSensor, IsValue, IsSkip}, is)
}

// value looks at the words and units of a column of numbers.
func (d *decider) value(i int) {
	c := &d.p.columns[i]
	d.f.Columns[i].Unit = c.unit()
	if c.prefixesDiffer() {
		also := ""
		if c.united < c.numbers {
			also = ", including those without a unit"
		}
		d.note("column %s has numbers in %s: all are stored in %s%s", shown(d.names[i]), listed(c.units), c.unit(), also)
	}
	if c.switches > 0 && c.switches == c.texts && !d.opt.Judge {
		d.f.Words = true
		return
	}
	if d.opt.Judge && c.numbers+c.bools >= c.texts {
		return // every one of them is reported
	}
	for w, n := range c.words {
		if n >= 10 && !slices.Contains(d.f.NoValue, w) {
			d.f.NoValue = append(d.f.NoValue, w)
			d.note("column %s: %q treated as a missing value, %d times", shown(d.names[i]), w, n)
		}
	}
	slices.Sort(d.f.NoValue)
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
