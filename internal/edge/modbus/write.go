package modbus

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"

	"github.com/sluice-iot/sluice/internal/edge/fieldbus"
)

const (
	writeCoil      = 5
	writeRegister  = 6
	writeRegisters = 16
	echoBytes      = 6 // the response to a write repeats the start of its request
)

// Writables returns the sensors that have limits.
func (c *Client) Writables() []fieldbus.Writable { return c.writables }

func (c *Client) findWritables() {
	for _, u := range c.units {
		for _, p := range u.points {
			if p.limits != nil {
				write := func(ctx context.Context, x *big.Rat) (fieldbus.Written, error) { return c.submit(ctx, u, p, x) }
				c.writables = append(c.writables, fieldbus.Writable{Device: u.device, Sensor: p.name, Limits: *p.limits, Write: write})
			}
		}
	}
}

// submit has Run write between two polls.
func (c *Client) submit(ctx context.Context, u *unit, p *point, x *big.Rat) (w fieldbus.Written, err error) {
	done := make(chan error, 1)
	select {
	case c.writes <- func() { done <- c.write(ctx, u, p, x, &w) }:
		err = <-done
		return w, err
	case <-ctx.Done():
		return w, errors.New("the line was busy until the deadline")
	}
}

// write reads first, which also replaces a connection that the server has closed.
func (c *Client) write(ctx context.Context, u *unit, p *point, x *big.Rat, w *fieldbus.Written) (err error) {
	if w.Previous, err = c.readPoint(ctx, u, p); err != nil {
		return err
	}
	data, err := p.encode(x)
	if err != nil {
		return err
	}
	if err := c.line.prepare(ctx, u.id); err != nil || ctx.Err() != nil {
		return errors.Join(err, ctx.Err())
	}
	if _, err = c.line.send(writeQuery(u, p, data)); isRejection(err) && err != deviceFailure || err == deviceBusy {
		return err
	} else if err != nil {
		return fmt.Errorf("%w: %s", fieldbus.ErrOutcomeUnknown, fieldbus.Cause(err))
	}
	ctx = context.WithoutCancel(ctx)
	return fieldbus.ReadBack(ctx, func() (equal bool, err error) {
		w.Current, err = c.readPoint(ctx, u, p)
		return bytes.Equal(p.raw, data), err
	})
}

// readPoint returns "" if the registers have no valid value.
func (c *Client) readPoint(ctx context.Context, u *unit, p *point) (_ string, err error) {
	for _, part := range []*point{p.factor, p} {
		if part != nil {
			if part.raw, err = c.line.read(ctx, newQuery(u.id, request{part})); err != nil {
				return "", err
			}
		}
	}
	v, _ := p.decode(p.raw)
	return v.Data, nil
}

// encode reverses decode. It refuses to round to an integer.
func (p *point) encode(x *big.Rat) ([]byte, error) {
	scale, err := p.currentScale()
	if err != nil {
		return nil, err
	}
	if scale != nil {
		x = new(big.Rat).Sub(x, p.offset)
		x.Quo(x, scale)
	}
	var bits uint64
	switch f, _ := x.Float64(); {
	case p.kind == kindBool:
		bits, err = fieldbus.IntegerBits(x, 1, false)
	case p.kind != kindFloat:
		bits, err = fieldbus.IntegerBits(x, 16*p.size, p.kind == kindSigned)
	case math.IsInf(f, 0) || p.size == 2 && math.Abs(f) > math.MaxFloat32:
		err = errors.New("the raw value is too large for its type")
	case p.size == 2:
		bits = uint64(math.Float32bits(float32(f)))
	default:
		bits = math.Float64bits(f)
	}
	ordered, data := binary.BigEndian.AppendUint64(nil, bits)[8-2*p.size:], make([]byte, 2*p.size)
	for i, from := range p.order {
		data[i] = ordered[from]
	}
	if p.table == coils {
		data = ordered
	}
	return data, err
}

func writeQuery(u *unit, p *point, data []byte) query {
	body := binary.BigEndian.AppendUint16([]byte{u.id, writeRegister}, uint16(p.address))
	switch {
	case p.table == coils:
		body[1], data = writeCoil, []byte{0xff * data[1], 0}
	case p.size > 1 || u.writeMultiple:
		body[1] = writeRegisters
		body = append(body, 0, byte(p.size), byte(len(data)))
	}
	return query{unit: u.id, write: string(append(body, data...))}
}
