package notify

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestExpensiveTemplatesAreRefused(t *testing.T) {
	testenv.UnderMemoryCap(t, 200, func() {
		const large = `{{$s := printf "%999999d" 1}}`
		for _, c := range []struct {
			text string
			want error
		}{
			{`{{$s := .Title}}{{range 40}}{{$s = print $s $s}}{{end}}`, errTemplateValue},
			{`{{$s := "002"}}{{range 99}}{{$s = json $s}}{{end}}`, errTemplateValue},
			{large + `{{range 999}}{{$t := (index $.Alerts 0).Opened.Time.Format $s}}{{end}}`, errTemplateBytes},
			{large + `{{print` + strings.Repeat(" $s", 999) + `}}`, errTemplateValue},
			{large + `{{printf "` + strings.Repeat("%[1]s", 999) + `" $s}}`, errTemplateValue},
			{`{{printf "%999999v" .}}`, errTemplateValue},
			{`{{range 1000000000}}` + strings.Repeat(`{{continue}}`, 20) + `{{end}}`, errTemplateSteps},
			{`{{define "a"}}` + strings.Repeat("{{if 1}}", 99) + `{{template "a"}}` + strings.Repeat("{{end}}", 99) + `{{end}}{{template "a"}}`, errTemplateDepth},
			{strings.Repeat("{{if 1}}", 17_000) + strings.Repeat("{{end}}", 17_000), errTemplateDepth},
		} {
			if _, err := parseTemplate(c.text, contentText, 1); !errors.Is(err, c.want) {
				t.Errorf("%.80s: got %.200v, want %v", c.text, err, c.want)
			}
		}
	})
}

func TestTemplatesAreBoundedAtDelivery(t *testing.T) {
	full := newMessage("r", slices.Repeat(samples(), batchMax/2))
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	for text, want := range map[string]error{
		`{{define "a"}}{{printf "%-20s %8.2f" .Summary .Value | upper}} {{json .}} {{join "," .Groups}}{{end}}{{range .Alerts}}{{template "a" .}}{{end}}`: nil,
		`{{$s := "x"}}{{range .Alerts}}{{$s = print $s $s}}{{end}}`:                                                                                       errTemplateValue,
	} {
		body, err := parseTemplate(text, contentText, batchMax)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := body.render(t.Context(), full); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", text, err, want)
		}
		if _, err := body.render(cancelled, full); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: got %v after the cancellation", text, err)
		}
	}
}

func generateTemplate(r *rand.Rand, depth int) string {
	pick := func(list ...string) string { return list[r.IntN(len(list))] }
	if depth == 0 {
		value := pick("print $s $s", "println $s $s $", `printf "%x" $s`, `printf "%*v" 99999 $`, "html $s $s", "urlquery $s $s", "print $s | upper", "json $s")
		return pick("{{$s = "+value+"}}", "{{$s = ("+value+")}}{{$s}}", "{{$s = or 0 ("+value+")}}", `{{template "body" $}}`)
	}
	block := pick("range 3", "range 50", "range 1000000000", "range $.Alerts", "with $s", "if 0}}{{else")
	return "{{" + block + "}}" + generateTemplate(r, depth-1) + generateTemplate(r, r.IntN(depth)) + "{{end}}"
}

func TestGeneratedTemplatesAreBounded(t *testing.T) {
	testenv.UnderMemoryCap(t, 200, func() {
		accepted, refused := 0, 0
		for seed := range uint64(30) {
			r := rand.New(rand.NewPCG(seed, 1))
			text := "{{$s := .Title}}" + generateTemplate(r, r.IntN(4))
			t.Logf("seed %d: %s", seed, text) // the last line explains a crash
			switch _, err := parseTemplate(text, contentText, 2); {
			case err == nil:
				accepted++
			case strings.Contains(err.Error(), "more than"), strings.Contains(err.Error(), "exceed"):
				refused++
			default:
				t.Errorf("seed %d: %.200v", seed, err)
			}
		}
		if accepted < 5 || refused < 5 {
			t.Errorf("%d templates were accepted and %d refused, want at least 5 of each", accepted, refused)
		}
	})
}
