package scenarios

import (
	"math"
	"strings"
	"testing"
	"time"
)

func TestTrendIsTheSlopeOfTheSecondHalf(t *testing.T) {
	var tr Trend
	for i := range 100 {
		mib := 50 + float64(i) // fills
		if i >= 50 {
			mib = 100 + float64(i-50)*2/3600
		}
		tr.add(time.Duration(i)*time.Second, mib)
	}
	tr.fit()
	if math.Abs(tr.MiBPerHour-2) > 0.01 || tr.First != 50 || tr.Last < 100 || tr.Most < tr.Last {
		t.Errorf("got %+v, want 2 MiB per hour", tr)
	}
	var none Trend
	none.fit()
}

func TestOutageNeedsAnAddressOfADatabase(t *testing.T) {
	for _, url := range []string{"", "mysql://h/d", "postgres:///d", ":"} {
		if _, err := RunOutage(t.Context(), OutageConfig{Database: url}); err == nil || !strings.Contains(err.Error(), "postgres://") {
			t.Errorf("%q: %v", url, err)
		}
	}
}
