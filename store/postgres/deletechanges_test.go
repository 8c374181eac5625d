package postgres

import (
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestDeletedTextLeavesDeviceChanges(t *testing.T) {
	url := server(t).Database(t)
	db := open(t, config(url))
	b := fleet(5, 0, 1, 2, 0, hour0)
	last := ""
	for i, card := range []string{"a", "b", "c", "c", "d"} {
		at := hour0 + int64(i)*hour
		addReading(b, 1, stateKey("card", card), at, 1)
		if card != last {
			b.Changes = append(b.Changes, telemetry.Change{Device: gone, Attribute: "card", Value: card, Time: at, Position: uint64(i)})
		}
		last = card
	}
	b.Changes = append(b.Changes, telemetry.Change{Device: gone, Attribute: "site", Value: "north", Time: hour0 + hour, Position: 1})
	write(t, db, b)

	d := rangeOf("card", hour, 2*hour+1)
	d.Attribute = true
	deleteRanges(t, db, d)
	got := ask[string](t, url, `select coalesce(value, '-') || '@' || extract(epoch from changed - $1::timestamptz)::int / 3600
		from device_changes order by attribute, changed`, clamp(hour0))
	if want := []string{"a@0", "-@1", "c@3", "d@4", "north@1"}; !slices.Equal(got, want) {
		t.Errorf("changes are %q, want %q", got, want)
	}
}
