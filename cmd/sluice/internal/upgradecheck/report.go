package upgradecheck

import (
	"fmt"
	"io"
	"regexp"
	"strings"
)

// Result classifies a finding.
type Result string

// The results.
const (
	Stop      Result = "stop"      // the upgrade would fail or lose readings, or that could not be ruled out
	Review    Result = "review"    // behaviour changes, or a correction needs a command
	Unchecked Result = "unchecked" // the operator has to check it
)

// results are in the order of a report.
var results = []Result{Stop, Review, Unchecked}

// Finding is one consequence of the upgrade.
type Finding struct {
	Result  Result   `json:"result"`
	Kind    string   `json:"kind"`
	Names   []string `json:"names,omitempty"`
	Message string   `json:"message"`
	Fix     string   `json:"fix,omitempty"` // a shell command; words in capitals are placeholders
}

// Report is the outcome of all checks.
type Report struct {
	FeatureLevel uint32    `json:"feature_level"`
	Findings     []Finding `json:"findings"`
}

// Count returns the number of findings with a result.
func (r Report) Count(result Result) (n int) {
	for _, f := range r.Findings {
		if f.Result == result {
			n++
		}
	}
	return n
}

// Print writes the report for people.
func (r Report) Print(w io.Writer) {
	for _, f := range r.Findings {
		subject := strings.TrimSpace(f.Kind + " " + strings.Join(f.Names, ", "))
		fmt.Fprintf(w, "%s %s\n  %s\n", strings.ToUpper(string(f.Result)), subject, f.Message)
		if f.Fix != "" {
			fmt.Fprintf(w, "  $ %s\n", f.Fix)
		}
	}
	fmt.Fprintf(w, "checked at feature level %d: %d to fix first, %d to review, %d unchecked\n",
		r.FeatureLevel, r.Count(Stop), r.Count(Review), r.Count(Unchecked))
}

var plainWord = regexp.MustCompile(`^[\w.:@=/-]+$`)

// quote makes a text one word of a shell command.
func quote(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
