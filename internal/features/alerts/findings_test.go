package alerts

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

var findingsNow = time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC)

func TestAFindingIsTheSameHoweverItIsWritten(t *testing.T) {
	var ids []string
	for _, body := range []string{
		findingExample, " [" + findingExample + "]\n", findingExample + "\n" + findingExample,
		`{"severity":1,"closed":null,"value":null,"opened":1769181886,"device_id":"pump-7","source":"my-model"}`,
		`{"severity":1,"opened":"2026-01-23T16:24:46.000+01:00","device_id":"pump-7","source":"my-model"}`,
	} {
		list, err := readFindings([]byte(body), findingsNow)
		if err != nil {
			t.Fatalf("%s: %v", body, err)
		}
		if ids = append(ids, list[0].ID); list[0].ID != ids[0] || list[0].Source() != "my-model" {
			t.Errorf("%s has the id %s, the first %s", body, list[0].ID, ids[0])
		}
	}
}

func TestWhatIsWrongWithAFindingIsNamed(t *testing.T) {
	with := func(field string) string { return strings.TrimSuffix(findingExample, "}") + "," + field + "}" }
	for body, want := range map[string]string{
		"":                                      "must be a finding",
		"[" + findingExample:                    "must be a finding",
		findingExample + "]":                    "must be a finding",
		"[" + findingExample + "] x":            "must be a finding",
		"[" + findingExample + ",7]":            "finding 2: it cannot be a JSON number",
		"null":                                  "invalid source",
		with(`"source":"Sluice"`):               `"sluice" is reserved`,
		with(`"source":"a:b"`):                  "is reserved",
		with(`"device_id":"a/b"`):               "device_id",
		with(`"opened":null`):                   "opened is required",
		with(`"opened":"2026-01-23 15:24"`):     "RFC 3339",
		with(`"opened":"2026-02-01T01:00:00Z"`): "time zone",
		with(`"closed":"2026-01-01T00:00:00Z"`): "before opened",
		with(`"severity":-0.3`):                 "0 to 100",
		with(`"severity":"high"`):               "severity cannot be a JSON string",
		with(`"value":NaN`):                     "NaN and Infinity are not allowed",
		with(`"score":1`):                       `unknown field "score"`,
		with(`"cause":"\u001b[2J"`):             "control characters",
		with(`"sensor":"` + strings.Repeat("s", 129) + `"`): "128 bytes",
		with(`"low":2,"high":1`):                            "low is above high",
		strings.Repeat(findingExample, v1.FindingsMax+1):    "several requests",
	} {
		if list, err := readFindings([]byte(body), findingsNow); err == nil || list != nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.150s: error %v, want %q in it", body, err, want)
		}
	}
}

func TestDamagedFindingsAreRefusedOrValid(t *testing.T) {
	random, whole := rand.New(rand.NewPCG(1, 1)), "["+findingExample+","+findingExample+"]"
	for range 5000 {
		body := []byte(whole)
		for range 1 + random.IntN(3) {
			body[random.IntN(len(body))] = whole[random.IntN(len(whole))]
		}
		list, _ := readFindings(body, findingsNow)
		for _, a := range list {
			if a.Source() == "" || a.Opened <= 0 || !(a.Severity >= 0 && a.Severity <= 100) {
				t.Fatalf("%s is read as %+v", body, a)
			}
		}
	}
}
