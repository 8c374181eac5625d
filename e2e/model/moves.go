package model

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// moveKind is a change in the attribute history. It is present if a reading of moveSensor is grouped under the value of
// moveAttribute that came with it.
const (
	moveKind      = "move"
	moveSensor    = "moved_to"
	moveAttribute = "place"

	movesMax    = 100 // per device; the history is bounded
	moveReports = 3   // messages per move, so that the attribute does not count as volatile
)

func (w *writer) writeMove(ctx context.Context) error {
	k := key{moveKind, w.device(), fmt.Sprint(w.unique())}
	earlier := slices.DeleteFunc(w.model.keys(moveKind, present), func(x key) bool { return x.device != k.device })
	if !w.hasMarks() || len(earlier) >= movesMax {
		return nil
	}
	var messages []string
	now := time.Now().UnixMicro()
	for at := now - moveReports; at < now; at++ {
		messages = append(messages, fmt.Sprintf(`{"device_id":%q,"timestamp":%q,"backfill":true,"sensors":{%q:%s},"metadata":{%q:%q}}`,
			k.device, v1.Time(at).String(), moveSensor, k.name, moveAttribute, k.name))
	}
	return w.set(ctx, k, present, func(ctx context.Context, cl *client.Client) error {
		_, err := cl.Publish(ctx, []byte("["+strings.Join(messages, ",")+"]"), "")
		return err
	})
}

func (r *run) readMoves(ctx context.Context, cl *client.Client, into observed) error {
	for _, id := range devices {
		d, err := cl.Device(ctx, id)
		if err != nil && !errors.Is(err, v1.ErrNotFound) {
			return err
		}
		if d.Attributes[moveAttribute] == "" {
			continue
		}
		q := client.ReadingsQuery{
			Devices: []string{id}, Sensor: moveSensor, Whole: true, Agg: []string{"min", "max"},
			By: []string{moveAttribute}, AttributesAt: "reading",
		}
		groups := map[int64]v1.GroupBucket{}
		err = each(cl.GroupBuckets(ctx, q), func(b v1.GroupBucket) {
			if place, err := strconv.ParseInt(b.Group[moveAttribute], 10, 64); err == nil {
				groups[place] = b
			}
		})
		if err != nil {
			return err
		}
		for i, place := range slices.Sorted(maps.Keys(groups)) {
			// The first place also has the readings of earlier moves that a rollback has undone.
			if low, high := int64(*groups[place].Min), int64(*groups[place].Max); low == place || i == 0 && low < place && place <= high {
				into.add(key{moveKind, id, fmt.Sprint(place)}, present)
			}
		}
	}
	return nil
}
