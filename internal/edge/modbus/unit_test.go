package modbus

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestPlanMergesWithinLimits(t *testing.T) {
	for _, c := range []struct {
		table                   table
		n, size, stride, gapMax int
		want                    string
	}{
		{holdingRegisters, 70, 2, 2, 0, "0+124 124+16 "},
		{holdingRegisters, 2, 1, 3, 1, "0+1 3+1 "},
		{holdingRegisters, 2, 1, 3, 2, "0+4 "},
		{inputRegisters, 16, 1, 0, 0, "0+1 "},
		{coils, 1001, 1, 2, 1, "0+1999 2000+1 "},
	} {
		u := &unit{gapMax: c.gapMax, registersMax: registersMax}
		for i := c.n - 1; i >= 0; i-- {
			u.points = append(u.points, &point{table: c.table, address: i * c.stride, dataType: dataType{size: c.size}})
		}
		u.plan()
		got := ""
		for _, r := range u.requests {
			address, count := r.span()
			got += fmt.Sprintf("%d+%d ", address, count)
		}
		if got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestDeadUnitsTakeTurnsAfterLiveOnes(t *testing.T) {
	now := time.Now()
	units := []*unit{{backoff: time.Second}, {backoff: time.Second}, {backoff: time.Second}, {interval: time.Second}}
	for round := range 9 {
		due := dueUnits(units, now)
		if !slices.Equal(due, []*unit{units[3], units[round%3]}) {
			t.Fatalf("round %d polls %v of %v", round, due, units)
		}
		for _, u := range due {
			u.schedule(now)
		}
		now = now.Add(time.Second)
	}
}
