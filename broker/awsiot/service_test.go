package awsiot

import (
	"strings"
	"testing"
	"time"
)

func TestTopicsAndFilters(t *testing.T) {
	s := New()
	s.Handle("$aws/things/{thing}/jobs/{job}/get", nil)
	s.Announce("$aws/things/{thing}/jobs/notify")
	for topic, want := range map[string]struct {
		as    string
		known bool
	}{
		"$aws/things/lamp/jobs/7/get":          {"", true},
		"$aws/things/lamp/jobs/7/get/accepted": {},
		"$aws/things/lamp/jobs/7":              {},
		"$aws/things//jobs/7/get":              {},
		"$aws/things/lamp/jobs/notify":         {}, // may only be subscribed
		"$aws/rules/r/a/b":                     {"a/b", true},
		"$aws/rules/r":                         {},
		"$aws/rules/r/$aws/rules/r/a":          {},
	} {
		if as, known := s.Topic(topic); as != want.as || known != want.known {
			t.Errorf("%s is %q, %v, want %+v", topic, as, known, want)
		}
	}
	if said := s.Troubles(time.Now()); !strings.Contains(strings.Join(said, "\n"), "$aws/things/{thing}/jobs/notify were not handled") || s.Troubles(time.Now().Add(2*unservedFor)) != nil {
		t.Errorf("operators are told %q", said)
	}
	for filter, want := range map[string][2]bool{
		"$aws/things/lamp/jobs/7/get/accepted": {true, true},
		"$aws/things/lamp/jobs/+/get/+":        {true, true},
		"$aws/things/lamp/jobs/7/get/#":        {true, true},
		"$aws/things/lamp/jobs/7/get":          {},
		"$aws/things/lamp/jobs/7/get/other":    {},
		"$aws/things/lamp/jobs/notify":         {true, false},
		"$aws/things/lamp/jobs/notify/#":       {true, false},
		"$aws/things/lamp/#":                   {true, false},
		"$aws/things/lamp/tunnels/notify":      {true, true},
		"$aws/rules/#":                         {},
		"$SYS/#":                               {},
	} {
		if known, answers := s.Filter(filter); known != want[0] || answers != want[1] {
			t.Errorf("%s: known %v, answers %v, want %v", filter, known, answers, want)
		}
	}
	const topic = "$aws/things/lamp/jobs/7/get"
	if got := s.find(topic).value(topic, "job"); got != "7" {
		t.Errorf("the job is %q", got)
	}
}
