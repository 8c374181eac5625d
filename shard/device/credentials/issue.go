package credentials

import (
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/shard/device"
)

// issue adds a certificate that the cluster has made for a device. The same one again changes nothing.
//
// Many have a claim, and each could name the device of another. So it brings in devices that nobody has logged in as
// yet. One that was cut off before it could use its certificate is such a device.
func (a *Account) issue(at device.At, c *Change) Result {
	now, of := at.Now/1_000_000, c.Credential
	same := slices.IndexFunc(a.Credentials, func(x Credential) bool { return x.Shown == of.Shown })
	switch {
	case a.State != Enabled || same >= 0 && a.Credentials[same].Revoked:
		return Result{Outcome: Closed}
	case same >= 0:
		return Result{Number: a.Credentials[same].Number}
	case c.Do == Issue && a.InUse(now):
		return Result{Outcome: InUse}
	case c.Do == Enroll && len(a.Credentials) >= credentialsMax && !slices.ContainsFunc(a.Credentials, func(x Credential) bool { return x.Expires > 0 && x.Expires <= now }):
		return Result{Outcome: Full} // one that was revoked would be forgotten, and come again
	case of.Replaces != 0 && !slices.ContainsFunc(a.Credentials, func(x Credential) bool { return x.Number == of.Replaces && x.counts(now) }):
		return Result{Outcome: Closed}
	}
	return a.add(at, of)
}

// InUse reports whether the device has something to log in with, and has done so. now is in seconds.
func (a *Account) InUse(now int64) bool {
	return slices.ContainsFunc(a.Credentials, func(x Credential) bool { return !x.Pending && x.counts(now) })
}

// use notes that the device has logged in with what it has shown. Pending credentials that were to replace the same are
// of no use then: the device has asked again, because it did not get them.
func (a *Account) use(p *Proof, micros int64) {
	now := micros / 1_000_000
	for i := range a.Credentials {
		c := &a.Credentials[i]
		if !c.Pending || !c.counts(now) || !slices.Contains(p.Shown, c.Shown) {
			continue
		}
		replaces, overlap := c.Replaces, c.Overlap
		c.Pending, c.Replaces, c.Overlap = false, 0, 0
		for k := range a.Credentials {
			old, end := &a.Credentials[k], now+overlap
			switch {
			case k == i:
				continue
			case old.Pending && old.Replaces == replaces:
				end = now
			case replaces == 0 && old.Method == Certificate && old.Number < c.Number, replaces != 0 && old.Number == replaces:
			default:
				continue
			}
			if old.Expires == 0 || old.Expires > end {
				old.Expires = end
			}
		}
	}
}

// spare is the credential that goes when there is no room, -1 if none may: the oldest that has ended or was revoked,
// or, for another pending one, that is pending itself.
func (a *Account) spare(now int64, pending bool) int {
	for _, goes := range []func(Credential) bool{
		func(x Credential) bool { return x.Expires > 0 && x.Expires <= now },
		func(x Credential) bool { return x.Revoked },
		func(x Credential) bool { return pending && x.Pending },
	} {
		if i := slices.IndexFunc(a.Credentials, goes); i >= 0 {
			return i
		}
	}
	return -1
}

// end is when the device has nothing to log in with any more, in seconds; ok is false if that never happens, or was
// decided by somebody.
func (a *Account) end() (end int64, ok bool) {
	for i := range a.Credentials {
		switch c := &a.Credentials[i]; {
		case c.Revoked:
		case c.Expires == 0:
			return 0, false
		default:
			end = max(end, c.Expires)
		}
	}
	return end, end > 0 && a.State == Enabled
}

// Expiring counts devices that will soon have nothing to log in with.
type Expiring struct {
	Devices int            `json:"devices,omitempty"`
	Some    []ExpiringSome `json:"some,omitempty"` // those that are the first
}

// ExpiringSome is one of them.
type ExpiringSome struct {
	Device string `json:"device"`
	Ends   int64  `json:"ends"` // seconds
}

const (
	// soonMax is how long before its end a certificate should have been renewed; one that is short-lived, a third of its
	// life. For as long afterwards it is told that it was not.
	soonMax         = 30 * 24 * 3600
	expiringSomeMax = 3
)

// Add adds those of another shard.
func (e *Expiring) Add(other Expiring) {
	e.Devices += other.Devices
	e.Some = append(e.Some, other.Some...)
	slices.SortFunc(e.Some, func(a, b ExpiringSome) int { return int(a.Ends - b.Ends) })
	e.Some = e.Some[:min(len(e.Some), expiringSomeMax)]
}

// Expiring looks for devices that should have renewed their certificates. now is in seconds.
func (s *Accounts) Expiring(lock sync.Locker, now int64) (out Expiring) {
	s.each(lock, func(row string) {
		a, _ := readAccount(row)
		end, ok := a.end()
		if !ok || end > now+soonMax || end < now-soonMax {
			return
		}
		i := slices.IndexFunc(a.Credentials, func(x Credential) bool { return x.Expires == end })
		if life := end - a.Credentials[i].Added; end-now < min(soonMax, life/3) {
			out.Add(Expiring{1, []ExpiringSome{{a.Device, end}}})
		}
	})
	return out
}
