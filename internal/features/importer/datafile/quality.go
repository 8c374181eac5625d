package datafile

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// NoQuality in Options.Quality turns the detection of quality columns off.
const NoQuality = "none"

// Values of Column.Codes. Any other value lists the good codes, separated by commas.
const (
	codesWords    = "words"
	codesOPCDA    = "opc-da"
	codesOPCUA    = "opc-ua"
	codesSluice   = "sluice" // the bits of telemetry.Quality
	codesFlawless = "0,false,no"
	codesValid    = "1,true,yes"
)

// statusWords are the qualities that files use in addition to those of telemetry.ParseStatus, as plain names.
var statusWords = map[string]telemetry.Status{
	"valid": telemetry.StatusGood, "gut": telemetry.StatusGood, "gültig": telemetry.StatusGood,
	"invalid": telemetry.StatusBad, "schlecht": telemetry.StatusBad, "ungültig": telemetry.StatusBad,
	"buena": telemetry.StatusGood, "bueno": telemetry.StatusGood, "bon": telemetry.StatusGood, "bonne": telemetry.StatusGood,
	"mala": telemetry.StatusBad, "malo": telemetry.StatusBad, "mauvais": telemetry.StatusBad, "mauvaise": telemetry.StatusBad,
	"nodata": telemetry.StatusBad, "missing": telemetry.StatusBad, "unavailable": telemetry.StatusBad,
	"commfailure": telemetry.StatusBad, "commfail": telemetry.StatusBad, "sensorfailure": telemetry.StatusBad, "devicefailure": telemetry.StatusBad,
	"notconnected": telemetry.StatusBad, "outofservice": telemetry.StatusBad, "configerror": telemetry.StatusBad, "iotimeout": telemetry.StatusBad,
	"questionable": telemetry.StatusUncertain, "suspect": telemetry.StatusUncertain, "doubtful": telemetry.StatusUncertain, "unsicher": telemetry.StatusUncertain,
}

// statusOfFlags reads the set of flags of a building controller, such as {ok} or {fault,stale}. The worst one counts.
func statusOfFlags(flags string) (status telemetry.Status, ok bool) {
	for _, flag := range strings.FieldsFunc(strings.ToLower(flags), func(r rune) bool { return r == ',' || r == ' ' }) {
		switch flag {
		case "ok", "alarm", "unackedalarm", "overridden": // the value is what the point had
		case "stale":
			status = cmp.Or(status, telemetry.StatusStale)
		case "fault", "down", "disabled", "null":
			status = telemetry.StatusBad
		default:
			return status, false
		}
		ok = true
	}
	return status, ok
}

func statusOfWord(cell string) (telemetry.Status, bool) {
	if len(cell) > 1 && cell[0] == '{' && cell[len(cell)-1] == '}' {
		return statusOfFlags(cell[1 : len(cell)-1])
	}
	if s, ok := telemetry.ParseStatus(cell); ok {
		return s, true
	}
	s, ok := statusWords[plainName(cell)]
	return s, ok
}

// parseCode reads a decimal or hexadecimal code of 32 bits, signed or not.
func parseCode(cell string) (uint32, bool) {
	base := 10
	if rest, ok := strings.CutPrefix(cell, "0x"); ok {
		cell, base = rest, 16
	}
	n, err := strconv.ParseInt(strings.TrimSuffix(cell, ".0"), base, 64)
	return uint32(n), err == nil && n >= math.MinInt32 && n <= math.MaxUint32
}

// statusOf reads a cell of a quality column. An empty cell is good, and an unknown word uncertain.
func statusOf(codes, cell string) telemetry.Status {
	if cell == "" {
		return telemetry.StatusGood
	}
	code, isCode := parseCode(cell)
	switch {
	case !slices.Contains([]string{"", codesWords, codesOPCDA, codesOPCUA, codesSluice}, codes):
		for good := range strings.SplitSeq(codes, ",") {
			if strings.EqualFold(good, cell) || good == strings.TrimSuffix(cell, ".0") {
				return telemetry.StatusGood
			}
		}
		return telemetry.StatusBad
	case isCode && codes == codesOPCDA:
		return telemetry.StatusOfOPCDA(code)
	case isCode && codes == codesOPCUA:
		return telemetry.StatusOfOPCUA(code)
	case isCode && codes == codesSluice:
		if telemetry.Quality(code)&telemetry.QualityBad != 0 {
			return telemetry.StatusBad
		}
		return telemetry.StatusGood
	}
	if s, ok := statusOfWord(cell); ok || isEmpty([]byte(cell)) && !strings.EqualFold(cell, "unknown") {
		return s
	}
	return telemetry.StatusUncertain
}

// namedQuality applies --quality.
func (d *decider) namedQuality() error {
	for _, option := range d.opt.Quality {
		if option == NoQuality {
			continue
		}
		name, codes := option, ""
		if at := strings.LastIndexByte(option, '='); at > 0 && d.f.index(option) < 0 {
			name, codes = option[:at], option[at+1:]
		}
		i, err := d.f.column("quality", name)
		if err != nil {
			return err
		}
		if codes = cmp.Or(codes, d.codesOf(i, true)); codes == "" {
			return errors.New(unknownCodes(name))
		}
		of, _ := d.subjectOf(i, qualityWords)
		d.f.Columns[i] = Column{Name: name, Is: IsQuality, Of: of, Codes: codes}
	}
	return nil
}

func unknownCodes(name string) string {
	return fmt.Sprintf("column %s has unknown quality codes: list the good ones, as in --quality '%[1]s=0,1', or use --quality '%[1]s=opc-da' or opc-ua", shown(name))
}

// quality detects quality columns. Both the name and the content must fit, so that air quality remains a measurement.
func (d *decider) quality() {
	if slices.Contains(d.opt.Quality, NoQuality) {
		return
	}
	long := d.role(IsSensor) >= 0
	var found, unknown []string
	for i, name := range d.names {
		// Beside the one value of a row, Good and Bad are its quality under any name.
		evident := long && i != d.valueColumn() && !nameIs(name, alternativeNames) && d.p.columns[i].hasGoodAndBad()
		if !evident && !hasWord(name, qualityWords) || hasWord(name, ratedWords) || d.used(i) || slices.Contains(d.opt.Sensors, name) {
			continue
		}
		of, ok := d.subjectOf(i, qualityWords)
		if !ok && !evident || of == "" && !long && len(d.measurements(i)) == 0 {
			continue
		}
		explicit := !hasWord(name, []string{"status", "flag", "q", "good"})
		switch codes := d.codesOf(i, evident || explicit && (long || of != "")); {
		case codes != "":
			d.f.Columns[i] = Column{Name: name, Is: IsQuality, Of: of, Codes: codes}
			if codes != codesSluice {
				found = append(found, name)
			}
		case (explicit || long) && d.p.columns[i].varies() && !d.p.columns[i].many:
			unknown = append(unknown, name)
		}
	}
	if len(found) > 0 {
		d.note("quality is read from %s: values that are not good are marked and not scored (disable with --quality none)", listed(found))
	}
	if len(unknown) > 0 && d.role(IsQuality) < 0 {
		d.note("all values count as good, because %s", unknownCodes(unknown[0]))
	}
}

func (c *column) hasGoodAndBad() bool {
	has := func(want telemetry.Status) bool {
		return c.some(func(cell string) bool { s, ok := statusOfWord(cell); return ok && s == want })
	}
	return has(telemetry.StatusGood) && has(telemetry.StatusBad)
}

// codesOf recognises the codes of a column, or returns "". If it is certainly a quality, some may be unknown.
func (d *decider) codesOf(i int, certain bool) string {
	c, name := &d.p.columns[i], d.names[i]
	code := func(test func(uint32) bool) func(string) bool {
		return func(cell string) bool { n, ok := parseCode(cell); return ok && test(n) }
	}
	word := func(cell string) bool { _, ok := statusOfWord(cell); return ok }
	truth := func(cell string) bool { _, ok := boolean([]byte(cell), true); return ok || between(0, 2)(cell) }
	switch {
	case name == "quality" && c.whole && d.f.index("score") >= 0 && d.f.index("sensor") >= 0:
		return codesSluice
	case hasWord(name, []string{"validity", "valid"}) && c.all(truth):
		return codesValid
	case hasWord(name, []string{"good"}) && c.numbers > 0: // a count of parts
	case hasWord(name, []string{"good"}) && c.all(truth):
		return codesValid
	case hasWord(name, []string{"questionable"}) && c.all(truth):
		return codesFlawless
	case c.some(code(func(n uint32) bool { return n == 192 })) && (certain || c.all(code(isOPCDA))):
		return codesOPCDA
	case c.some(code(func(n uint32) bool { return n>>30 == 1 || n>>30 == 2 })) && c.all(code(func(n uint32) bool { return n == 0 || n >= 1<<10 && n&0x3000_0000 == 0 })):
		return codesOPCUA
	case certain && c.some(word), c.all(word) && c.some(func(cell string) bool { return !strings.EqualFold(cell, "ok") }):
		return codesWords
	case !hasWord(name, []string{"status"}) && c.some(word) && c.all(func(cell string) bool { return word(cell) || errorWords[strings.ToLower(cell)] }):
		return codesWords
	}
	return ""
}

// isOPCDA reports whether OPC Classic or Sparkplug defines a quality code.
func isOPCDA(n uint32) bool {
	return n < 36 || n >= 64 && n < 92 || n&^3 == 192 || n&^3 == 216 || n == 500
}
