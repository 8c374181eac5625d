package importer

import (
	"cmp"
	"fmt"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/datafile"
	"github.com/sluice-iot/sluice/telemetry"
)

// textsMax bounds the memory of a textCounter to about 40 MB. Further texts are not counted.
const textsMax = 1 << 20

// textCounter finds the texts of an input that exceed the limit of their sensor. An acknowledgement over MQTT does not report them.
type textCounter struct {
	unlimited bool            // see Config.UnlimitedTexts
	known     map[uint64]bool // by series and text
	counts    map[uint64]int  // by series
}

// check appends a reason to bad if a text will be replaced.
func (c *textCounter) check(bad []string, device, sensor, text string) []string {
	if c.unlimited {
		return bad
	}
	if c.known == nil {
		c.known = map[uint64]bool{}
		c.counts = map[uint64]int{}
	}
	series := xxh3.HashStringSeed(sensor, xxh3.HashString(device))
	switch key := xxh3.HashStringSeed(text, series); {
	case c.known[key] || text == telemetry.OtherState:
	case c.counts[series] == telemetry.StatesMax:
		return append(bad, fmt.Sprintf("sensor %q has more than %d distinct texts: %q is stored as %s", sensor, telemetry.StatesMax, text, telemetry.OtherState))
	case len(c.known) < textsMax:
		c.known[key] = true
		c.counts[series]++
	}
	return bad
}

// ofRow appends what a row will lose.
func (c *textCounter) ofRow(bad []string, r *datafile.Row) []string {
	for _, v := range r.Marked {
		if v.Text[0] == '"' {
			bad = c.check(bad, r.Device, v.Sensor, string(v.Text[1:len(v.Text)-1]))
		}
	}
	return bad
}

// ofMessage appends what a message will lose.
func (c *textCounter) ofMessage(bad []string, m *telemetry.Message) []string {
	if reason := cmp.Or(m.Note, m.Loss); reason != "" {
		bad = append(bad, reason)
	}
	for _, r := range m.Marked {
		if key := telemetry.ParseKey(r.Sensor); key.IsText && key.Status == telemetry.StatusGood {
			bad = c.check(bad, m.Device, key.Sensor, key.Text)
		}
	}
	return bad
}
