package modbus

import (
	"context"
	"encoding/binary"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/edge/fieldbus"
	"github.com/sluice-iot/sluice/internal/testing/fieldbustest"
)

func TestWritesPymodbus(t *testing.T) {
	for _, scheme := range []string{"tcp", "rtu"} {
		t.Run(scheme, func(t *testing.T) {
			s := fieldbustest.Modbus(t, ".", scheme, filepath.Join(t.TempDir(), "tty"))
			c, in := newClient(t, `{address: "%s://%s", timeout: 30s, devices: [{device: d, interval: 50ms, sensors: [
  {name: tenths, register: 40001, type: int16, scale: 0.1, %[3]s}, {name: raw, register: 40001}, {name: coil, register: "00001", %[3]s},
  {name: float, register: 40215, type: float32, byte_order: CDAB, %[3]s}, {name: high, register: 40216},
  {name: limit, register: 40004, scale_factor: 40002, %[3]s}, {name: hole, register: 40003, %[3]s}]}]}`, scheme, s.Ready[0], "write: {min: -1e9, max: 1e9}")
			fieldbustest.Run(t, c)
			for _, step := range []struct{ sensor, value, previous, current string }{
				{"tenths", "-0.3", "21.5", "-0.3"}, {"tenths", "0.25", "-0.3", ""}, {"tenths", "3276.8", "-0.3", ""}, {"coil", "1", "false", "true"}, {"coil", "2", "true", ""},
				{"float", "1.5", "21.52", "1.5"}, {"limit", "50000", "330000", "50000"}, {"hole", "1", "", ""},
			} {
				i := slices.IndexFunc(c.Writables(), func(w fieldbus.Writable) bool { return w.Sensor == step.sensor })
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				got, err := c.Writables()[i].Write(ctx, fieldbus.Number(step.value), ctx.Err)
				cancel()
				if strings.TrimSuffix(got.Previous, ".0") != step.previous || strings.TrimSuffix(got.Current, ".0") != step.current || (err == nil) != (step.current != "") {
					t.Errorf("%+v: got %+v, %v", step, got, err)
				}
			}
			in.Await(t, "d/raw", "65533")
			in.Await(t, "d/high", "16320")
		})
	}
}

func TestScaleFactorsAndBitRanges(t *testing.T) {
	s := fieldbustest.Modbus(t, ".", "tcp")
	c, in := newClient(t, `{address: "%s", timeout: 30s, devices: [{device: d, sensors: [
  {name: w, register: 40001, scale_factor: 40002}, {name: mode, register: 40001, bits: 7-4}, {name: none, register: 40004, scale_factor: 40005}]}]}`, s.Ready[0])
	for _, exponent := range []int{-1, -2} {
		s.Do(t, "set", 1, 65536+exponent)
		pollNow(t, c)
	}
	wantSeries(t, in, "d/w", "21.5", "2.15")
	wantSeries(t, in, "d/mode", "13", "13")
	wantSeries(t, in, "d/none", "0 bad")
	fieldbustest.AwaitProblems(t, c, "d/none: its scale factor")
}

func TestIgnoredAddressInTheOnlyRequest(t *testing.T) {
	s := fieldbustest.Modbus(t, ".", "tcp")
	s.Do(t, "mute", 0)
	c, in := newClient(t, `{address: "%s", timeout: 200ms, devices: [{device: d, sensors: [{name: ignored, register: 40001}, {name: b, register: 40002}]}]}`, s.Ready[0])
	if !fieldbustest.Eventually(func() bool { pollNow(t, c); return c.units[0].backoff == 0 }) {
		t.Fatal("the address still delays the unit")
	}
	in.Await(t, "d/b", "4")
	fieldbustest.AwaitProblems(t, c, "d/ignored: read holding address 0: no response")
}

func TestQuotientScaleWritesTheNearestStepWithinTheLimits(t *testing.T) {
	c, _ := newClient(t, `{address: 127.0.0.1, devices: [{device: d, sensors: [
  {name: s, register: 40001, type: int16, scale: 100/27648, write: {min: -20, max: 20}}]}]}`)
	for value, want := range map[string]int16{"0": 0, "10": 2765, "-10": -2765, "5": 1382, "20": 5529, "-20": -5529} {
		data, err := c.units[0].points[0].encode(fieldbus.Number(value))
		if got := int16(binary.BigEndian.Uint16(data)); err != nil || got != want {
			t.Errorf("%s is written as %d (%v), want %d", value, got, err, want)
		}
	}
}

func TestGatewayExceptionDoesNotPauseAUnit(t *testing.T) {
	for _, responded := range []bool{true, false} {
		c, _ := newClient(t, `{address: 127.0.0.1, timeout: 3s, devices: [{device: d, sensors: [{name: s, register: 40001}]}]}`)
		c.conclude(c.units[0], responded, targetSilent)
		if pause := c.units[0].backoff; pause >= time.Second {
			t.Errorf("responded %v: the unit pauses for %v", responded, pause)
		}
	}
}
