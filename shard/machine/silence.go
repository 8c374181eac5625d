package machine

import (
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/lifecycle"
)

// silent reports whether an active device is silent, see anomalies.State.Silent.
func (x *subject) silent(now int64) bool {
	return x.hasSent() && x.s.anomalies.Silent(x.dev, now) && x.State() == lifecycle.Active.String()
}

// isLogin reports whether an ID without telemetry belongs to a program or a shared login rather than to a device: it has no attributes,
// and either an MQTT session or nothing but passwords.
func (x *subject) isLogin() bool {
	if x.dev != device.None {
		return false
	}
	_, _, session := x.s.sessions.Connection(x.id)
	return session || x.s.credentials.HasOnlyPasswords(x.id)
}
