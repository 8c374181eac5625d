package devicetag

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/telemetry/influx"
	"github.com/sluice-iot/sluice/telemetry/series"
)

func write(t *testing.T, tracker *Tracker, database, tags string) (warning string) {
	t.Helper()
	request := tracker.Request(database)
	rule := series.Rule{Device: database, DeviceLabels: tracker.Tags(influx.DeviceTags()), Unmatched: request.Add}
	if _, err := influx.NewReader(nil, rule, influx.Auto).Point([]byte("m," + tags + " v=1")); err != nil {
		t.Fatal(err)
	}
	return request.Warning()
}

func TestLikeliestTagIsNamedAcrossRequests(t *testing.T) {
	for want, format := range map[string]string{
		"van":   "depot=d%d,van=v%d,name=fixed",
		"vanId": "vanId=v%d,trip=t%d",
		"rack":  "rack=r%d,le=%d",
	} {
		var tracker Tracker
		var warning string
		for i := range 2 * surveyValuesMax {
			warning = write(t, &tracker, "db", fmt.Sprintf(format, i%5, i))
		}
		if !strings.Contains(warning, `tag "`+want+`"`) || !slices.Equal(tracker.Notices(), []string{warning}) {
			t.Errorf("%s: warning %q, notices %q; want the tag %s", format, warning, tracker.Notices(), want)
		}
		tracker.Use(map[string]string{Kind: want})
		if warning := write(t, &tracker, "db", fmt.Sprintf(format, 1, 1)); warning != "" || tracker.Notices() != nil {
			t.Errorf("%s: warning %q, notices %q after setting the tag", format, warning, tracker.Notices())
		}
	}
}

func TestNoticesAreBoundedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tracker Tracker
		for i := range 10 * fallbacksMax {
			write(t, &tracker, fmt.Sprint("db", i/2), fmt.Sprint("van=", i))
		}
		if n := len(tracker.Notices()); n != fallbacksMax {
			t.Errorf("%d notices, want %d", n, fallbacksMax)
		}
		time.Sleep(noticeFor + time.Second)
		if notices := tracker.Notices(); notices != nil {
			t.Errorf("notices have not expired: %q", notices)
		}
	})
}

func TestBuiltInTagsComeFirstUnlessListed(t *testing.T) {
	var tracker Tracker
	tracker.Use(map[string]string{Kind: "van,host"})
	if got, want := tracker.Tags([]string{"host", "device"}), []string{"device", "van", "host"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
