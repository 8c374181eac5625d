package postgres

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// TestARefillBringsOnlyWhatIsMissing: of readings and changes, in a table that has some of them.
// A refused reading still finds the message that it came in.
func TestARefillBringsOnlyWhatIsMissing(t *testing.T) {
	t.Parallel()
	s := server(t)
	url := s.Database(t)
	db := open(t, config(url))
	b := published(refillPart + 20)
	b.Rows[7].Value = 0 * -1.0
	b.Devices = append(b.Devices, "no\x00text")
	b.Changes = []telemetry.Change{{Device: "pump", Attribute: "site", Value: "a", Time: t0, Position: 1}, {Device: "pump", Attribute: "site", Value: "b", Time: t0, Position: 2}}
	b.From = 0
	write(t, db, b)
	s.Exec(t, url, "delete from telemetry where value = 3 or value > 9999", "delete from device_changes where value = 'a'",
		"update flush_watermarks set last_index = 0", "alter table telemetry add constraint plausible check (value <> 3) not valid")
	again := *b
	again.Refill = true
	again.Rows = slices.Clone(b.Rows)
	write(t, db, &again)
	got := one[string](t, url, "select count(*) || ' rows, ' || count(distinct (device_id, sensor, value)) || ' different' from telemetry")
	if want := fmt.Sprintf("%d rows, %[1]d different", len(b.Rows)-1); got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if got := ask[string](t, url, "select value from device_changes order by position"); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("changes %q", got)
	}
	letters, err := db.DeadLetters(t.Context(), LetterQuery{To: time.Now().UnixMicro() + hour, Limit: 10})
	if err != nil || len(letters) != 1 {
		t.Fatalf("letters %+v, %v", letters, err)
	}
	if m := shown(t, letters[0]); m.ID != "1-2-0" || m.Message.Device != "pump" {
		t.Errorf("the letter's message is %+v", m)
	}
}
