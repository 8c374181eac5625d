package cmdline

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alecthomas/kong"
)

type testCLI struct {
	Query struct {
		ID     []string `arg:"" optional:""`
		From   string
		Where  string
		Min    float64 `short:"m"`
		Wait   time.Duration
		Sensor []string
		Data   bool
		Format string `enum:"table,csv" default:"table"`
		Out    string `placeholder:"FILE"`
		Secret string `hidden:""`
	} `cmd:""`
	Send struct {
		Payload string `arg:"" verbatim:""`
		JSON    bool
	} `cmd:""`
	Nodes struct {
		List  struct{ Limit int } `cmd:"" default:"withargs"`
		Evict struct{}            `cmd:""`
	} `cmd:""`
}

func parse(t *testing.T, line string) (c testCLI, warnings string, err error) {
	t.Helper()
	var stderr strings.Builder
	parser, err := New(&c, nil, kong.Name("sluice"), kong.Writers(io.Discard, &stderr))
	if err != nil {
		t.Fatal(err)
	}
	_, err = Parse(parser, strings.Fields(line))
	return c, stderr.String(), err
}

func TestNegativeValuesFollowTheirFlag(t *testing.T) {
	c, _, err := parse(t, "query --from -1h -m -.5 --wait -2d -- --from -3")
	if q := c.Query; err != nil || q.From != "-1h" || q.Min != -0.5 || q.Wait != -48*time.Hour || !slices.Equal(q.ID, []string{"--from", "-3"}) {
		t.Errorf("got %+v, %v", q, err)
	}
	if c, _, err := parse(t, "nodes --limit -1"); err != nil || c.Nodes.List.Limit != -1 {
		t.Errorf("default subcommand: got %+v, %v", c.Nodes, err)
	}
}

func TestIgnoredValuesCauseAWarning(t *testing.T) {
	for line, want := range map[string]string{
		"query --from a --from=b --from z":     "--from is given more than once; using the last value",
		"query --wait 1s --wait 2s --from z":   "--wait is given more than once; using the last value",
		"query --where= --from z":              "--where is empty and is ignored",
		"query --sensor a --sensor b --from z": "",
	} {
		if want != "" {
			want = "sluice: warning: " + want + "\n"
		}
		if c, got, err := parse(t, line); err != nil || got != want || c.Query.From != "z" {
			t.Errorf("%s: got %q, --from %q, %v; want %q", line, got, c.Query.From, err, want)
		}
	}
}

func TestMistakesAreExplained(t *testing.T) {
	for line, want := range map[string]string{
		"qeury":                `unknown command "qeury" (did you mean "query"?): see sluice --help`,
		"nodes evcit":          `(did you mean "evict"?): see sluice nodes --help`,
		"evict":                `(did you mean "nodes evict"?)`,
		"frobnicate":           `unknown command "frobnicate": see`,
		"query --sensr a":      `did you mean "--sensor"`,
		"query --from --data":  "--from: expected",
		"query d --data false": "--data=false",
		"send -5":              `after "--"`,
	} {
		if _, _, err := parse(t, line); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", line, err, want)
		}
	}
	for _, line := range []string{"send --json false", "send -- -5", "query --data -- false", "query --data=false", "query --data --from false"} {
		if _, _, err := parse(t, line); err != nil {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestCompletionCandidates(t *testing.T) {
	root := kong.Must(&testCLI{}).Model.Node
	for line, want := range map[string]string{
		"": "query send nodes", "nodes ": "list evict", "help nodes e": "evict", "nodes --l": "--limit",
		"query --se": "--sensor", "query --format ": "table csv", "query --format=c": "csv", "query --out ": ":files",
		"query --from -1h --fo": "--format", "query --from ": "", "query -- --": "", "unknown ": "",
	} {
		words := strings.Split(line, " ")
		got := Complete(root, words[:len(words)-1], words[len(words)-1])
		if !slices.Equal(strings.Fields(got), strings.Fields(want)) {
			t.Errorf("%q: got %q, want %q", line, got, want)
		}
	}
}
