package token

import (
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
)

func TestOnlyExpiredTokensWithoutAnAlarmAreExpendable(t *testing.T) {
	const days = 24 * time.Hour
	now := time.Date(2027, 6, 1, 0, 0, 0, 0, time.UTC)
	texts := map[string]string{}
	add := func(name string, life, expiredFor time.Duration, used string) {
		_, token, err := Make(rbac.Viewer, life, now.Add(-life-expiredFor))
		if err != nil {
			t.Fatal(err)
		}
		token.Used = used
		texts[name] = token.Text()
	}
	add("valid", 90*days, -days, "")
	add("missed", 90*days, 2*days, day(now.Add(-2*days)))
	add("pipeline", time.Hour, days, day(now.Add(-days)))
	add("unused", 90*days, 40*days, day(now.Add(-40*days)))
	if got, want := Expendable(texts, now, now), []string{"unused", "pipeline"}; !slices.Equal(got, want) {
		t.Errorf("expendable now: %q, want %q", got, want)
	}
	if got, want := Expendable(texts, now.Add(-30*days), now), []string{"unused"}; !slices.Equal(got, want) {
		t.Errorf("expired for 30 days: %q, want %q", got, want)
	}
}
