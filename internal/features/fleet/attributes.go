package fleet

import (
	"context"
	"fmt"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/telemetry"
)

// Attributes reads what a device's attributes are at some moment of the call;
// ErrNotFound when the device is not known.
func (b *Service) Attributes(ctx context.Context, id string) (v1.DeviceAttributes, error) {
	a, err := b.Shards.Attributes(ctx, id)
	return v1.DeviceAttributes{Revision: a.Revision, Attributes: AttributeMap(a.Attributes)}, err
}

// AttributeMap returns attributes by key.
func AttributeMap(list []telemetry.Attribute) map[string]string {
	out := make(map[string]string, len(list))
	for _, a := range list {
		out[a.Key] = a.Value
	}
	return out
}

// PutAttributes replaces a device's attributes, which makes the device when it
// is not known. ErrPrecondition when a precondition did not hold, ErrInvalid
// for attributes that cannot be stored; after either nothing has changed. An
// UnavailableError says whether the outcome is unknown.
func (b *Service) PutAttributes(ctx context.Context, put AttributesPut) (revision uint64, created bool, err error) {
	if err := b.checkNotBarred(ctx, put.Device); err != nil {
		return 0, false, err
	}
	p := attributes.Put{Received: clock.Micros(time.Now()), Device: put.Device, Match: attributes.Tags(put.Match), NoneMatch: attributes.Tags(put.NoneMatch)}
	for k, v := range put.Attributes {
		p.Attributes = append(p.Attributes, telemetry.Attribute{Key: k, Value: v})
	}
	res, err := b.Shards.PutAttributes(ctx, put.Key, p)
	if err == nil && res.Status == attributes.Mismatch {
		err = fmt.Errorf("attributes of device %q do not match the precondition (revision %d): %w", put.Device, res.Revision, v1.ErrPrecondition)
	}
	if err != nil {
		return 0, false, err
	}
	return res.Revision, res.Status == attributes.Created, nil
}
