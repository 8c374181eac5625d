package peers

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// Window is the number of steps over which devices are compared. With the default step, it is a day.
	Window = 24
	// DevicesMin is the size of the smallest group that has a meaningful majority.
	DevicesMin = 5
	// SourcePrefix precedes the name of a comparison in the source of its alerts.
	SourcePrefix = "peers."

	sensorsMax     = 16
	defaultPercent = 4
)

// The causes of alerts.
const (
	CauseAbove   = "above peers"
	CauseBelow   = "below peers"
	CauseStopped = "stopped while peers run"
	CauseShared  = "shared with peers"
)

// Comparison says which devices are peers.
type Comparison struct {
	Sensors    []string `json:"sensors"`
	Where      string   `json:"where,omitempty"`
	By         []string `json:"by,omitempty"`
	Step       string   `json:"step,omitempty"`
	Counter    bool     `json:"counter,omitempty"`
	MinPercent *float64 `json:"min_percent,omitempty"`
}

// Validate reports all problems, except those of Where.
func (c *Comparison) Validate() error {
	var errs []error
	if len(c.Sensors) == 0 || len(c.Sensors) > sensorsMax || slices.Contains(c.Sensors, "") {
		errs = append(errs, fmt.Errorf("name 1 to %d sensors", sensorsMax))
	}
	if len(c.By) > 4 || slices.Contains(c.By, "") {
		errs = append(errs, errors.New("name at most 4 attributes to group by"))
	}
	if step := c.step(); step < time.Second || step > 24*time.Hour {
		errs = append(errs, fmt.Errorf("invalid step %.40q: use a duration from 1s to 1d", c.Step))
	}
	if p := c.MinPercent; p != nil && !(*p >= 0 && *p <= 1000) {
		errs = append(errs, fmt.Errorf("invalid minimum of %v%%: use 0 to 1000", *p))
	}
	return errors.Join(errs...)
}

func (c *Comparison) step() time.Duration {
	step, _ := duration.Parse(cmp.Or(c.Step, "1h")) // 0 is invalid
	return step
}

// Subject returns the subject of a valid comparison, without its sensor and group.
func (c *Comparison) Subject(name string) Subject {
	s := Subject{Source: SourcePrefix + name, Step: c.step().Microseconds(), Counter: c.Counter, MinPercent: defaultPercent}
	if c.MinPercent != nil {
		s.MinPercent = *c.MinPercent
	}
	return s
}

// Label names the group of a device, such as "site=berlin". It reports false if an attribute is missing.
func (c *Comparison) Label(attribute func(name string) string) (string, bool) {
	parts := make([]string, len(c.By))
	for i, name := range c.By {
		value := attribute(name)
		if value == "" {
			return "", false
		}
		parts[i] = name + "=" + value
	}
	return strings.Join(parts, ", "), true
}

// Subject is one sensor of one group.
type Subject struct {
	Source, Sensor, Label string
	Step                  int64 // microseconds
	Counter               bool  // values are increases per hour
	MinPercent, MinChange float64
}

// StepOf returns the number of the step that contains a time.
func (s *Subject) StepOf(t int64) int64 { return (t - (t%s.Step+s.Step)%s.Step) / s.Step }

// PerHour converts the increase of a counter in one step.
func (s *Subject) PerHour(increase float64) float64 {
	return increase * float64(time.Hour.Microseconds()) / float64(s.Step)
}

func (s *Subject) alert(device, cause string, opened int64) telemetry.Anomaly {
	return telemetry.Anomaly{
		ID: telemetry.FindingID(s.Source, device, s.Sensor+" "+cause, opened), Kind: telemetry.AlertDetector,
		Device: device, Sensor: s.Sensor, Cause: cause, Opened: opened,
	}
}

func (s *Subject) describePeers(n int) string {
	if s.Label == "" {
		return fmt.Sprintf("%d peers", n)
	}
	return fmt.Sprintf("%d peers with %.200s", n, s.Label)
}

func (s *Subject) format(x float64) string {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(x, 'g', 4, 64), 64)
	text := strconv.FormatFloat(rounded, 'g', 12, 64)
	if s.Counter {
		return text + " per hour"
	}
	return text
}

// quantile takes sorted values, and returns NaN for none.
func quantile(sorted []float64, q float64) float64 {
	if len(sorted) == 0 {
		return math.NaN()
	}
	i, rest := math.Modf(q * float64(len(sorted)-1))
	return sorted[int(i)]*(1-rest) + sorted[min(int(i)+1, len(sorted)-1)]*rest
}

// summarize sorts values, and returns their median and a standard deviation that outliers do not affect.
func summarize(values []float64) (median, spread float64) {
	const quartiles = 1.349 // their distance in a normal distribution
	slices.Sort(values)
	return quantile(values, 0.5), (quantile(values, 0.75) - quantile(values, 0.25)) / quartiles
}

// summarizeMajority is summarize for values of which more than a quarter may be faulty. A quartile then lies among those, and the
// median absolute deviation is much smaller. Among few values, that happens by chance.
func summarizeMajority(values []float64) (median, spread float64) {
	const normalDeviation = 0.6745 // the median one, in standard deviations
	median, spread = summarize(values)
	if len(values) < 2*DevicesMin {
		return median, spread
	}
	deviations := make([]float64, len(values))
	for i, x := range values {
		deviations[i] = math.Abs(x - median)
	}
	deviation, _ := summarize(deviations)
	if majority := deviation / normalDeviation; majority > 0 && 2*majority < spread {
		return median, majority
	}
	return median, spread
}

// threshold is the number of standard deviations that none of n healthy devices should reach. The last term allows for the error
// of a standard deviation from few devices.
func threshold(n int) float64 { return math.Sqrt(2*math.Log(float64(n))) + 1.2 + 12/float64(n) }
