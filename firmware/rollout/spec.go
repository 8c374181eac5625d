package rollout

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/device/targets"
	"github.com/sluice-iot/sluice/firmware"
	"github.com/sluice-iot/sluice/firmware/cohort"
	"github.com/sluice-iot/sluice/jobs"
)

// Request asks for a rollout.
type Request struct {
	Plan
	Targets targets.Set `json:"targets,omitzero" required:"false" doc:"none: all devices of the model"`
	Beside  bool        `json:"beside,omitempty" doc:"although another rollout of the model runs, for other devices"`
}

// Plan says what is rolled out, and how. Only model and version are needed.
type Plan struct {
	ID      string   `json:"id,omitempty" doc:"also that of its job: up to 48 of A-Z a-z 0-9 _ -; default: made of model and version"`
	Model   string   `json:"model"`
	Version string   `json:"version"`
	Stages  []string `json:"stages,omitempty" doc:"how many devices have it at each stage: a number, a percentage, or all; default 10, 10%, all"`
	Manual  bool     `json:"manual,omitempty" doc:"a stage that has passed waits for an operator"`

	PerMinute      int   `json:"per_minute,omitempty" doc:"devices that are told in a minute; 0: a whole stage at once"`
	WatchSeconds   int64 `json:"watch_seconds,omitempty" doc:"for so long a device has to do well after its update; default 1800"`
	SilenceSeconds int64 `json:"silence_seconds,omitempty" doc:"no shorter pause is silence: more than a restart takes; default 300, or the watch if that is shorter"`
	TimeoutSeconds int64 `json:"timeout_seconds,omitempty" doc:"from the beginning of an update until the device has to report the version; default 3600"`

	TolerancePercent *float64 `json:"tolerance_percent,omitempty" doc:"of the updated devices that may be anomalous, or silent, beyond the share of the others; default 5"`
	FailuresPercent  *float64 `json:"failures_percent,omitempty" doc:"of the updates that may fail; default 10"`
	Ignore           []string `json:"ignore,omitzero" required:"false" doc:"sensors whose anomalies are expected, with * for any text; default *uptime*, *boot*"`

	Attribute string `json:"attribute,omitempty" doc:"in which devices report their version; default firmware_version"`
	Fallback  string `json:"fallback,omitempty" doc:"version for devices whose own is not known, or not here, if it is rolled back"`
	NoBack    bool   `json:"no_rollback,omitempty" doc:"a halt only stops it"`
}

const (
	all        = "all"
	stagesMax  = 16
	ignoreMax  = 32
	secondsMax = 7 * 24 * 3600
)

var (
	idForm    = regexp.MustCompile(`^[A-Za-z0-9_-]{1,48}$`)
	notInID   = regexp.MustCompile(`[^A-Za-z0-9_]+`)
	stageForm = regexp.MustCompile(`^[0-9]{1,9}$|^[0-9]{1,3}(\.[0-9]{1,4})?%$`)
)

func invalid(format string, args ...any) error {
	return firmware.Errorf(device.ErrInvalid, format, args...)
}

func conflict(format string, args ...any) error {
	return firmware.Errorf(firmware.ErrConflict, format, args...)
}

func (p *Plan) name() string { return p.Model + "/" + p.Version }

// complete fills in the defaults but that of the id, and says what is wrong.
func (p *Plan) complete() error {
	if len(p.Stages) == 0 {
		p.Stages = []string{"10", "10%"}
	}
	if last := len(p.Stages) - 1; p.Stages[last] == all || p.Stages[last] == "100%" {
		p.Stages = p.Stages[:last]
	}
	p.Stages = append(slices.Clip(p.Stages), all)
	p.WatchSeconds, p.TimeoutSeconds = cmp.Or(p.WatchSeconds, 1800), cmp.Or(p.TimeoutSeconds, 3600)
	p.SilenceSeconds, p.Attribute = cmp.Or(p.SilenceSeconds, min(300, p.WatchSeconds)), cmp.Or(p.Attribute, "firmware_version")
	p.TolerancePercent, p.FailuresPercent = cmp.Or(p.TolerancePercent, new(5.0)), cmp.Or(p.FailuresPercent, new(10.0))
	if p.Ignore == nil {
		p.Ignore = []string{"*uptime*", "*boot*"} // which every restart changes
	}
	for _, pattern := range p.Ignore {
		if _, err := path.Match(pattern, ""); err != nil || len(pattern) > 128 {
			return invalid("ignore %.130q: that is no name of a sensor, with * for any text", pattern)
		}
	}
	switch {
	case p.ID != "" && !idForm.MatchString(p.ID):
		return invalid("id %.80q: it has 1 to 48 of A-Z a-z 0-9 _ -", p.ID)
	case min(p.WatchSeconds, p.SilenceSeconds, p.TimeoutSeconds) < 1 || max(p.WatchSeconds, p.SilenceSeconds, p.TimeoutSeconds) > secondsMax:
		return invalid("watch, silence and timeout are from a second to 7 days")
	case !(*p.TolerancePercent >= 0 && *p.TolerancePercent <= 100 && *p.FailuresPercent >= 0 && *p.FailuresPercent <= 100):
		return invalid("tolerance and failures are from 0 to 100 %%")
	case len(p.Stages) > stagesMax || len(p.Ignore) > ignoreMax || len(p.Attribute) > 128:
		return invalid("a rollout has at most %d stages, %d sensors to ignore, and an attribute of 128 bytes", stagesMax, ignoreMax)
	case p.Fallback == p.Version && p.Version != "":
		return invalid("the fallback is the version that is rolled out: name an earlier one")
	}
	_, err := p.stages()
	return err
}

// stages are those before all.
func (p *Plan) stages() (out []jobs.Stage, err error) {
	var most jobs.Stage
	for _, text := range p.Stages[:len(p.Stages)-1] {
		number, percent := strings.CutSuffix(text, "%")
		n, _ := strconv.ParseFloat(number, 64)
		switch {
		case !stageForm.MatchString(text) || n == 0 || percent && n >= 100:
			return nil, invalid("stage %.40q: it is a number of devices, a percentage, or as the last one all: 10,25%%,all", text)
		case percent && n > most.Percent:
			most.Percent, out = n, append(out, jobs.Stage{Percent: n})
		case !percent && int(n) > most.Devices:
			most.Devices, out = int(n), append(out, jobs.Stage{Devices: int(n)})
		default:
			return nil, invalid("stage %s is no larger than one before: a stage counts the devices of earlier ones, too", text)
		}
	}
	return out, nil
}

// newID makes one of model and version that is not taken.
func (p *Plan) newID(taken func(string) bool) string {
	base := notInID.ReplaceAllString(p.Model+"-"+p.Version, "-")
	base = base[:min(len(base), 44)]
	id := base
	for n := 2; taken(id); n++ {
		id = fmt.Sprintf("%s-%d", base, n)
	}
	return id
}

func (p *Plan) rules(began time.Time) cohort.Rules {
	return cohort.Rules{
		Began: began.UnixMicro(), Watch: p.WatchSeconds * 1e6, Silence: p.SilenceSeconds * 1e6, Timeout: p.TimeoutSeconds * 1e6,
		Tolerance: *p.TolerancePercent / 100, Failures: *p.FailuresPercent / 100,
	}
}

// job is one that installs an artefact, and believes only what devices report afterwards.
func (p *Plan) job(id, description string, a *firmware.Artefact) jobs.Spec {
	return jobs.Spec{
		ID: id, Description: description, Document: a.JobDocument(), Owner: "firmware",
		TimeoutSeconds: p.TimeoutSeconds, Confirm: &jobs.Confirm{Attribute: p.Attribute, Value: a.Version},
	}
}
