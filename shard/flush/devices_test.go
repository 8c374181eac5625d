package flush

import (
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// TestDeferredDevicesReachTheDatabase plays a fleet with a changing attribute against a database that sometimes fails.
func TestDeferredDevicesReachTheDatabase(t *testing.T) {
	const devices, seconds = 4000, 2400
	rng, start := rand.New(rand.NewPCG(1, 2)), time.Unix(1_800_000_000, 0)
	state, table := make([]telemetry.DeviceUpdate, devices), map[string]telemetry.DeviceUpdate{}
	var rows deviceRows
	writes, messages, touched := 0, 0, map[int]bool{}
	write := func(list []telemetry.DeviceUpdate) error {
		if rng.IntN(20) == 0 {
			return errors.New("connection reset")
		}
		for _, u := range list {
			table[u.Device] = u
		}
		writes += len(list)
		return nil
	}
	for s := range seconds + int(sweepMax.Seconds()) + 10 {
		now := start.Add(time.Duration(s) * time.Second)
		for d := s % 10; s < seconds && d < devices; d += 10 {
			signal := []telemetry.Attribute{{Key: "signal", Value: strconv.Itoa(rng.IntN(3))}}
			state[d] = telemetry.DeviceUpdate{Device: strconv.Itoa(d), LastSeen: now.UnixMicro(), Attributes: signal}
			touched[d] = true
			messages++
		}
		var batch []telemetry.DeviceUpdate
		for d := range touched {
			batch = append(batch, state[d])
		}
		if s == 0 || s == 5 || s == seconds { // the last leader begins as the fleet falls silent
			rows.lead(uint64(s+1), state, batch, now)
		}
		if batch = rows.filter(batch, now); write(batch) == nil {
			rows.written(batch)
			clear(touched)
		}
		if rows.due(now) {
			_ = rows.sweep(slices.Clone(state), write)
		}
		if lag := time.Duration(state[7].LastSeen-table["7"].LastSeen) * time.Microsecond; s > 20 && lag > sweepMax+20*time.Second {
			t.Fatalf("after %d s, last_seen lags by %v", s, lag)
		}
	}
	for _, want := range state {
		if got := table[want.Device]; !reflect.DeepEqual(got, want) {
			t.Fatalf("the table has %+v, want %+v", got, want)
		}
	}
	if writes > messages/20 {
		t.Errorf("%d messages caused %d updates, want at most a twentieth", messages, writes)
	}
}

func TestNewDevicesAndRareChangesAreNotDeferred(t *testing.T) {
	var rows deviceRows
	now := time.Now()
	rows.lead(1, nil, nil, now)
	fleet := make([]telemetry.DeviceUpdate, 100)
	for i := range fleet {
		fleet[i].Device = strconv.Itoa(i)
	}
	rows.written(rows.filter(slices.Clone(fleet), now))
	fleet[0].Attributes = []telemetry.Attribute{{Key: "firmware", Value: "2"}}
	fleet[1].FirstSeen++ // deleted and registered again
	fleet[2].Device = "new"
	if got := rows.filter(slices.Clone(fleet), now); !reflect.DeepEqual(got, fleet[:3]) {
		t.Errorf("the batch keeps %+v, want %+v", got, fleet[:3])
	}
	if got := rows.filter(slices.Clone(fleet[:promptDevices]), now); len(got) != promptDevices {
		t.Errorf("a small batch keeps %d of %d devices", len(got), promptDevices)
	}
}

func TestAChangedDeviceIsNewOnlyUntilItsFirstFlush(t *testing.T) {
	r := newRig(t)
	r.block(message("old", epoch2026, 1))
	r.block(message("new", epoch2026, 1))
	r.entry(machine.FlushedEntry(telemetry.LaneLive, 1, telemetry.Gap{}))
	r.block(message("old", epoch2026+second, 1))
	if got := r.NewDevices(); len(got) != 1 || got[0].Device != "new" {
		t.Errorf("new devices: %+v", got)
	}
}
