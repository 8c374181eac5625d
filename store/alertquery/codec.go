package alertquery

import (
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// The flags of an encoded alert.
const (
	flagNormal = 1 << iota
	flagTyped
	flagBacklog
	flagCompared
	flagEndReason
	flagsEnd
)

func flag(bit byte, set bool) byte {
	if set {
		return bit
	}
	return 0
}

func typedTexts(a *telemetry.Anomaly) [6]*string {
	return [...]*string{(*string)(&a.Kind), &a.Rule, &a.Detail, &a.Gateway, (*string)(&a.Attributes), &a.AckedBy}
}

// Append encodes an alert as shard/device/anomalies/FORMAT.md describes.
func Append(b []byte, a *telemetry.Anomaly) []byte {
	b = wire.AppendString(b, a.ID)
	b = wire.AppendString(b, a.Device)
	b = wire.AppendString(b, a.Sensor)
	b = wire.AppendInt(b, a.Opened)
	b = wire.AppendInt(b, a.Closed)
	b = wire.AppendString(b, a.Cause)
	b = wire.AppendString(b, a.Shares)
	b = wire.AppendString(b, a.Wave)
	flags := flag(flagNormal, a.Normal)
	if a.Kind != "" {
		flags |= flagTyped | flag(flagBacklog, a.Backlog) | flag(flagCompared, a.Compared) | flag(flagEndReason, a.EndReason != "")
	}
	b = append(b, flags)
	for _, f := range [...]float64{a.Severity, a.Value, a.Expected, a.Low, a.High} {
		b = wire.AppendFloat(b, f)
	}
	if a.Kind == "" {
		return b
	}
	for _, text := range typedTexts(a) {
		b = wire.AppendString(b, *text)
	}
	b = wire.AppendInt(b, a.Acked)
	if a.EndReason != "" {
		b = wire.AppendString(b, string(a.EndReason))
	}
	return b
}

// Read decodes an alert. Errors latch in r.
func Read(r *wire.Reader) telemetry.Anomaly {
	a := telemetry.Anomaly{
		ID: r.String(), Device: r.String(), Sensor: r.String(), Opened: r.Int(), Closed: r.Int(),
		Cause: r.String(), Shares: r.String(), Wave: r.String(),
	}
	flags := r.Byte()
	if flags >= flagsEnd {
		r.Fail()
	}
	a.Normal = flags&flagNormal != 0
	for _, f := range [...]*float64{&a.Severity, &a.Value, &a.Expected, &a.Low, &a.High} {
		*f = r.Float()
	}
	if flags&flagTyped != 0 {
		a.Backlog, a.Compared = flags&flagBacklog != 0, flags&flagCompared != 0
		for _, text := range typedTexts(&a) {
			*text = r.String()
		}
		a.Acked = r.Int()
		if flags&flagEndReason != 0 {
			a.EndReason = telemetry.EndReason(r.String())
		}
	}
	return a
}
