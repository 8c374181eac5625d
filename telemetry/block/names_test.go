package block_test

import (
	"errors"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/blocktest"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

func TestNamesFindsTheDevicesOfABlockAndNoOthers(t *testing.T) {
	var ms []telemetry.Message
	for _, id := range []string{"pump-001", "pump-002", "valve"} {
		ms = append(ms, telemetry.Message{Device: id, Time: 1, Received: 2})
	}
	data := blocktest.Encode(t, block.Header{Origin: "n0", Epoch: 1, Seq: 1}, ms...)
	var b block.Block
	for id, want := range map[string]bool{"pump-001": true, "pump-002": true, "valve": true, "pump-003": false, "pump": false, "": false} {
		if got, err := b.Names(data, id); got != want || err != nil {
			t.Errorf("%q: got %v, %v, want %v", id, got, err, want)
		}
	}
	data[len(data)-5] ^= 1
	if _, err := b.Names(data, "pump"); !errors.Is(err, block.ErrCorrupt) {
		t.Errorf("a damaged block: got %v", err)
	}
}
