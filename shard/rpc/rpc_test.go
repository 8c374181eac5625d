package rpc

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/testing/blocktest"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/store"
)

func FuzzDecodeQueryGivesAUsableQuery(f *testing.F) {
	q := blocktest.All("d1")
	f.Add(EncodeQuery(&q))
	q.After = &store.Point{Time: 5, Sensor: "temperature", Value: 1}
	f.Add(EncodeQuery(&q))
	f.Fuzz(func(t *testing.T, b []byte) {
		q, err := DecodeQuery(b)
		if err != nil {
			return
		}
		if q.Limit <= 0 {
			t.Fatalf("limit %d", q.Limit)
		}
		again, err := DecodeQuery(EncodeQuery(&q))
		if err != nil || !samePoints(again.After, q.After) {
			t.Fatalf("encoded again: %+v, err %v, want %+v", again, err, q)
		}
		again.After, q.After = nil, nil
		if !reflect.DeepEqual(again, q) {
			t.Fatalf("encoded again: %+v, want %+v", again, q)
		}
	})
}

// samePoints compares bit for bit, so that NaN equals itself.
func samePoints(a, b *store.Point) bool {
	if a == nil || b == nil {
		return a == b
	}
	return bytes.Equal(AppendPoints(nil, []store.Point{*a}), AppendPoints(nil, []store.Point{*b}))
}

func FuzzDecodePointsStopsAtHostileBytes(f *testing.F) {
	f.Add(AppendPoints(nil, []store.Point{{Time: 1, Received: 2, Sensor: "t", Value: 3, Score: 0.5, Quality: 1}, {Sensor: "t"}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := wire.NewReader(b)
		if points := DecodePoints(r); len(points) > len(b) {
			t.Fatalf("%d points of %d bytes", len(points), len(b))
		}
	})
}

// TestRefusalKeepsItsBytes pins a part of FORMAT.md that nodes of two versions exchange.
func TestRefusalKeepsItsBytes(t *testing.T) {
	got := hex.EncodeToString(AppendResponse(nil, nil, &NotLeaderError{Leader: "n1.00000001"}))
	if want := "01" + hex.EncodeToString([]byte("n1.00000001")); got != want {
		t.Errorf("refusal %s, want %s", got, want)
	}
}

func TestErrorArrivesAsWhatItIsAndSaysItOnce(t *testing.T) {
	for _, err := range []error{
		fmt.Errorf("%w: min must be below max", device.ErrInvalid),
		fmt.Errorf("min must be below max: %w", device.ErrInvalid),
	} {
		_, got := ReadResponse(1, AppendResponse(nil, nil, err))
		if want := "min must be below max: invalid request"; !errors.Is(got, device.ErrInvalid) || got.Error() != want {
			t.Errorf("%q arrives as %q, want %q", err, got, want)
		}
	}
}
