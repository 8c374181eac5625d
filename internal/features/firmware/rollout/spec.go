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

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/internal/features/firmware/state/cohort"
	"github.com/sluice-iot/sluice/shard/device"
)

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
	return manifest.Errorf(device.ErrInvalid, format, args...)
}

func conflict(format string, args ...any) error {
	return manifest.Errorf(manifest.ErrConflict, format, args...)
}

// completePlan fills in the defaults but that of the id, and says what is wrong.
func completePlan(p *rolloutspec.Plan) error {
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
			return invalid("invalid ignore pattern %.130q: use a sensor name, with * as a wildcard", pattern)
		}
	}
	switch {
	case p.ID != "" && !idForm.MatchString(p.ID):
		return invalid("invalid id %.80q: use 1 to 48 characters from A-Z a-z 0-9 _ -", p.ID)
	case min(p.WatchSeconds, p.SilenceSeconds, p.TimeoutSeconds) < 1 || max(p.WatchSeconds, p.SilenceSeconds, p.TimeoutSeconds) > secondsMax:
		return invalid("watch, silence and timeout must be between 1 second and 7 days")
	case !(*p.TolerancePercent >= 0 && *p.TolerancePercent <= 100 && *p.FailuresPercent >= 0 && *p.FailuresPercent <= 100):
		return invalid("tolerance and failures must be between 0 and 100 %%")
	case len(p.Stages) > stagesMax || len(p.Ignore) > ignoreMax || len(p.Attribute) > 128:
		return invalid("a rollout can have at most %d stages, %d ignored sensors and a 128-byte attribute name", stagesMax, ignoreMax)
	case p.Fallback == p.Version && p.Version != "":
		return invalid("the fallback is the version being rolled out: specify an earlier one")
	}
	_, err := jobStages(p)
	return err
}

// jobStages are those before all.
func jobStages(p *rolloutspec.Plan) (out []jobspec.Stage, err error) {
	var most jobspec.Stage
	for _, text := range p.Stages[:len(p.Stages)-1] {
		number, percent := strings.CutSuffix(text, "%")
		n, _ := strconv.ParseFloat(number, 64)
		switch {
		case !stageForm.MatchString(text) || n == 0 || percent && n >= 100:
			return nil, invalid("invalid stage %.40q: use a device count, a percentage, or all for the last stage, as in 10,25%%,all", text)
		case percent && n > most.Percent:
			most.Percent, out = n, append(out, jobspec.Stage{Percent: n})
		case !percent && int(n) > most.Devices:
			most.Devices, out = int(n), append(out, jobspec.Stage{Devices: int(n)})
		default:
			return nil, invalid("stage %s is not larger than an earlier stage: stages are cumulative", text)
		}
	}
	return out, nil
}

// newID makes one of model and version that is not taken.
func newID(p *rolloutspec.Plan, taken func(string) bool) string {
	base := notInID.ReplaceAllString(p.Model+"-"+p.Version, "-")
	base = base[:min(len(base), 44)]
	id := base
	for n := 2; taken(id); n++ {
		id = fmt.Sprintf("%s-%d", base, n)
	}
	return id
}

func cohortRules(p *rolloutspec.Plan, began time.Time) cohort.Rules {
	return cohort.Rules{
		Began: began.UnixMicro(), Watch: p.WatchSeconds * 1e6, Silence: p.SilenceSeconds * 1e6, Timeout: p.TimeoutSeconds * 1e6,
		Tolerance: *p.TolerancePercent / 100, Failures: *p.FailuresPercent / 100,
	}
}

// jobSpec is one that installs an artefact, and believes only what devices report afterwards.
func jobSpec(p *rolloutspec.Plan, id, description string, a *manifest.Artefact) jobspec.Spec {
	return jobspec.Spec{
		ID: id, Description: description, Document: a.JobDocument(), Owner: "firmware",
		TimeoutSeconds: p.TimeoutSeconds, Confirm: &jobspec.Confirm{Attribute: p.Attribute, Value: a.Version},
	}
}
