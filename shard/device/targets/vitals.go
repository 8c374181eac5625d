package targets

import "github.com/sluice-iot/sluice/internal/lib/wire"

// Vitals are what a rollout wants to know of a device. Times are microseconds.
type Vitals struct {
	ID       string
	Known    bool   // it has sent something, or has attributes or credentials
	State    string // one of filter.States
	LastSeen int64  // receipt of its latest message, 0 without any
	Gap      int64  // its longest recent pause between two messages, 0 before the second
	// Model is the attribute model, or else fleet.thing_type; Firmware is firmware_version, or else firmware.
	Model, Firmware string
	// Anomalous says that its readings are so now, also if the anomaly of an alert group stands for its own.
	Anomalous      bool
	AnomalousSince int64 // by the clock of the device; of an alert group its opening
	SilentSince    int64 // when its data were found missing, 0 if they are not
}

// Append encodes the vitals for another node.
func (v *Vitals) Append(b []byte) []byte {
	for _, s := range [...]string{v.ID, v.State, v.Model, v.Firmware} {
		b = wire.AppendString(b, s)
	}
	for _, n := range [...]int64{v.LastSeen, v.Gap, v.AnomalousSince, v.SilentSince} {
		b = wire.AppendInt(b, n)
	}
	return wire.AppendBool(wire.AppendBool(b, v.Known), v.Anomalous)
}

// ReadVitals reads what Append has written; errors latch in r.
func ReadVitals(r *wire.Reader) Vitals {
	return Vitals{
		ID: r.String(), State: r.String(), Model: r.String(), Firmware: r.String(),
		LastSeen: r.Int(), Gap: r.Int(), AnomalousSince: r.Int(), SilentSince: r.Int(), Known: r.Bool(), Anomalous: r.Bool(),
	}
}
