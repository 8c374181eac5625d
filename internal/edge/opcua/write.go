package opcua

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/big"
	"reflect"
	"slices"

	"github.com/gopcua/opcua/ua"

	"github.com/sluice-iot/sluice/internal/edge/fieldbus"
)

// refusals prove that a write had no effect. Other codes, such as BadTimeout from a gateway, do not.
var refusals = []ua.StatusCode{
	ua.StatusBadNotWritable, ua.StatusBadUserAccessDenied, ua.StatusBadTypeMismatch, ua.StatusBadOutOfRange,
	ua.StatusBadWriteNotSupported, ua.StatusBadNodeIDUnknown, ua.StatusBadSecurityModeInsufficient,
}

// Writables returns the sensors that have limits.
func (c *Client) Writables() (list []fieldbus.Writable) {
	for _, d := range c.cfg.Devices {
		for _, s := range d.Sensors {
			if s.Write != nil {
				write := func(ctx context.Context, x *big.Rat) (fieldbus.Written, error) { return c.write(ctx, s.Node, x) }
				list = append(list, fieldbus.Writable{Device: d.Device, Sensor: s.Name, Limits: *s.Write, Write: write})
			}
		}
	}
	return list
}

// write shares the session of the subscription, because controllers allow few.
func (c *Client) write(ctx context.Context, node string, x *big.Rat) (w fieldbus.Written, _ error) {
	ch := c.active.Load()
	if ch == nil {
		return w, errors.New("the server is not connected")
	}
	id, _, err := resolveOn(ctx, ch, node)
	if err != nil {
		return w, err
	}
	previous, err := readScalar(ctx, ch, id, &w.Previous)
	if err != nil {
		return w, fmt.Errorf("read the variable's type: %w", err)
	}
	value, err := variantLike(previous, x)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return w, err
	}
	ctx = context.WithoutCancel(ctx)
	res, err := call[*ua.WriteResponse](ctx, ch, &ua.WriteRequest{NodesToWrite: []*ua.WriteValue{
		{NodeID: id, AttributeID: ua.AttributeIDValue, Value: &ua.DataValue{EncodingMask: ua.DataValueValue, Value: value}},
	}})
	if err == nil && len(res.Results) == 1 && res.Results[0]&ua.StatusBad != 0 {
		err = statusError(res.Results[0])
	}
	if code, _ := errors.AsType[statusError](err); slices.Contains(refusals, ua.StatusCode(code)) {
		return w, err
	} else if err != nil {
		return w, fmt.Errorf("%w: %s", fieldbus.ErrOutcomeUnknown, fieldbus.Cause(err))
	}
	err = fieldbus.ReadBack(ctx, func() (bool, error) {
		current, err := readScalar(ctx, ch, id, &w.Current)
		return current == value.Value(), err
	})
	return w, err
}

// readScalar returns a good value, and sets text if it is a number or boolean.
func readScalar(ctx context.Context, ch *channel, id *ua.NodeID, text *string) (any, error) {
	v, err := readValue(ctx, ch, valueOf(id))
	switch {
	case err != nil:
		return nil, err
	case v.Status&ua.StatusBad != 0:
		return nil, statusError(v.Status)
	case v.Value.Type() == ua.TypeIDNull || v.Value.Type() > ua.TypeIDDouble || v.Value.Has(ua.VariantArrayValues):
		return nil, errors.New("it is not a single number or boolean")
	}
	value, _ := scalar(v.Value.Value())
	*text = value.Data
	return v.Value.Value(), nil
}

// variantLike converts x to the type of a number or boolean. Servers do not convert written values.
func variantLike(model any, x *big.Rat) (_ *ua.Variant, err error) {
	var bits uint64
	v := reflect.New(reflect.TypeOf(model)).Elem()
	switch f, _ := x.Float64(); {
	case v.CanFloat() && v.OverflowFloat(f):
		err = errors.New("the value is too large for a Float")
	case v.CanFloat():
		v.SetFloat(f)
	case v.Kind() == reflect.Bool:
		bits, err = fieldbus.IntegerBits(x, 1, false)
		v.SetBool(bits == 1)
	default:
		bits, err = fieldbus.IntegerBits(x, v.Type().Bits(), v.CanInt())
		v = reflect.ValueOf(bits).Convert(v.Type())
	}
	if err != nil {
		return nil, err
	}
	return ua.NewVariant(v.Interface())
}
