package health

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
)

// Settings is the kind of the rules among the settings of the cluster; each is a document.
const Settings = "health"

// Bounds of the rules.
const (
	RulesMax      = 512      // including rules on readings, which are documents of the same kind
	RuleBytesMax  = 32 << 10 // an expression with every byte escaped
	clearAfterMax = 30 * 24 * 3600
)

// Rule raises an anomaly for every active device that an expression selects.
type Rule struct {
	Name     string  `json:"-"`
	Where    string  `json:"where"`
	Severity float64 `json:"severity"`
	// ClearAfter is for how many seconds the expression must not hold before the anomaly closes: a level that hovers around its
	// threshold is one anomaly.
	ClearAfter int64 `json:"clear_after_s"`
}

// Check says what is wrong with a rule.
func (r *Rule) Check() error {
	e, err := filter.Parse(r.Where, time.Time{})
	switch {
	case !telemetry.ValidDeviceID(r.Name):
		return fmt.Errorf("rule %.140q: the name must be 1 to 128 letters, digits and . _ : @ = ~ -", r.Name)
	case err != nil:
		return err
	case e.UsesAnomalies():
		return errors.New("a rule cannot use anomaly or severity: its own anomaly would keep it open")
	case e.UsesState():
		return errors.New("a rule cannot use state: rules apply only to active devices")
	case !(r.Severity >= 1 && r.Severity <= 100):
		return fmt.Errorf("severity is %v: must be 1 to 100", r.Severity)
	case r.ClearAfter < 0 || r.ClearAfter > clearAfterMax:
		return fmt.Errorf("the clear delay is %d s: must be 0 to 30 days", r.ClearAfter)
	}
	return nil
}

// Text is the rule as a document.
func (r *Rule) Text() (string, error) {
	b, err := json.Marshal(r)
	return string(b), err
}

func parseRule(name, text string) (Rule, error) {
	r := Rule{Name: name}
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return r, err
	}
	return r, r.Check()
}

// CheckRule says what is wrong with a document; it has the form that package cluster/settings wants.
func CheckRule(texts map[string]string, name string) error {
	_, err := parseRule(name, texts[name])
	return err
}

// Rules are all of the cluster, by name. They are not changed once a shard may read them.
type Rules []Rule

// ParseRules reads the documents. What is wrong with some does not keep the others out.
func ParseRules(texts map[string]string) (rules Rules, err error) {
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		if r, wrong := parseRule(name, texts[name]); wrong != nil {
			err = errors.Join(err, fmt.Errorf("rule %s: %w", name, wrong))
		} else {
			rules = append(rules, r)
		}
	}
	return rules, err
}
