package credentials

import (
	"encoding/hex"

	"github.com/sluice-iot/sluice/shard/device"
)

// ClaimKey is hashed to find the shard of a claim. It is no device's id, so that claims are where nobody looks for a device.
func ClaimKey(id string) string { return "claim/" + id }

// ShardKey is hashed to find the shard that knows the device of a digest. A shard keeps only the beginning of a digest, so
// nothing else can count once their number has changed.
func (d Digest) ShardKey(resized bool) string {
	if resized {
		return hex.EncodeToString(d[:digestKeyBytes])
	}
	return d.String()
}

// HasDigests reports whether the shard knows the device of some digest.
func (s *Accounts) HasDigests() bool { return s.devices.rows.Len() > 0 }

// Take implements device.Taker.
func (s *Accounts) Take(from device.Component, m *device.Move) {
	other := from.(*Accounts)
	for i := range other.accounts.rows.Len() {
		if row := *other.accounts.rows.Peek(i); m.Has(deviceKey(row)) {
			s.accounts.put(row)
		}
	}
	for i := range other.devices.rows.Len() {
		if row := *other.devices.rows.Peek(i); m.Home(hex.EncodeToString([]byte(digestKey(row)))) {
			s.devices.put(row)
		}
	}
	for _, x := range other.leaving {
		if m.Has(x.Device) {
			s.leave(x)
		}
	}
	for id, x := range other.claims {
		if m.Has(ClaimKey(id)) {
			s.claims[id] = x
		}
	}
}
