package credentials

import (
	"strconv"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// Method is how a credential is shown. The numbers are part of the formats.
type Method byte

// The methods.
const (
	Certificate Method = 1 // X.509, by its fingerprint: whoever issued it, whatever its subject
	Token       Method = 2 // random
	Password    Method = 3 // chosen by somebody
	PublicKey   Method = 4 // signs tokens of the device alone
	SharedKey   Method = 5 // pre-shared key for DTLS

	PasswordHash Method = 6 // of a password, imported from another broker
)

var methodNames = map[Method]string{Certificate: "certificate", Token: "token", Password: "password", PublicKey: "public-key", SharedKey: "psk", PasswordHash: "password-hash"}

func (m Method) String() string { return methodNames[m] }

// Digest is what is kept of a credential.
type Digest [32]byte

// Shown is a credential as a client shows it.
type Shown struct {
	Method Method
	Digest Digest
}

// Credential is one of a device.
type Credential struct {
	Shown
	Number  uint64 // unlike that of any other one of the device, from its first day on
	Revoked bool
	Learned bool  // the device has shown it before anybody checked
	Added   int64 // seconds, as is Expires
	Expires int64 // 0 is never
	Note    string
	Key     []byte // of PublicKey: SubjectPublicKeyInfo in DER, whose SHA-256 is the digest; of SharedKey: the key; of PasswordHash: the hash

	// Pending says that the device has not logged in with it yet. Once it does, the credential with the number Replaces
	// ends after Overlap seconds, and so do all earlier certificates if that is 0.
	Pending  bool
	Replaces uint64
	Overlap  int64
}

// counts reports whether the device can log in with it. now is in seconds.
func (c *Credential) counts(now int64) bool {
	return !c.Revoked && (c.Expires == 0 || now < c.Expires)
}

// State is that of an account. The numbers are part of the formats.
type State byte

// The states.
const (
	Enabled  State = 0
	Disabled State = 1 // its credentials stay, and are refused
	Deleted  State = 2 // it has none; a new one makes it a device again
)

var stateNames = map[State]string{Enabled: "enabled", Disabled: "disabled", Deleted: "deleted"}

func (s State) String() string { return stateNames[s] }

// Account is a device with its credentials.
type Account struct {
	Device      string
	State       State
	Credentials []Credential
}

const (
	// credentialsMax of one device: two while one is renewed, and some that were revoked.
	credentialsMax = 16
	// NoteBytesMax bounds a note.
	NoteBytesMax = 256
)

// Name is what operators call a credential: a certificate has its fingerprint, which AWS calls certificateId; of a
// secret nothing is told.
func (c *Credential) Name() string {
	if c.Method == Certificate {
		return c.Digest.String()
	}
	return c.Method.String() + "-" + strconv.FormatUint(c.Number, 36)
}

const (
	pendingFlag = 0x20
	revokedFlag = 0x40
	learnedFlag = 0x80
	methodMask  = 0x1f
)

func (c *Credential) append(b []byte) []byte {
	head := byte(c.Method)
	if c.Revoked {
		head |= revokedFlag
	}
	if c.Learned {
		head |= learnedFlag
	}
	if c.Pending {
		head |= pendingFlag
	}
	b = append(append(b, head), c.Digest[:]...)
	b = wire.AppendUint(wire.AppendUint(b, c.Number), uint64(max(c.Added, 0)))
	b = wire.AppendString(wire.AppendUint(b, uint64(max(c.Expires, 0))), c.Note)
	if c.Pending {
		b = wire.AppendUint(wire.AppendUint(b, c.Replaces), uint64(max(c.Overlap, 0)))
	}
	if c.Method.hasKey() {
		b = append(wire.AppendUint(b, uint64(len(c.Key))), c.Key...)
	}
	return b
}

// credentialBytesMin is the least that a credential takes.
const credentialBytesMin = 1 + len(Digest{}) + 4

func readCredential(r *wire.Reader) (c Credential) {
	head := r.Byte()
	c.Method, c.Revoked, c.Learned, c.Pending = Method(head&methodMask), head&revokedFlag != 0, head&learnedFlag != 0, head&pendingFlag != 0
	copy(c.Digest[:], r.Bytes(len(c.Digest)))
	c.Number, c.Added, c.Expires = r.Uint(), int64(r.Uint()), int64(r.Uint())
	c.Note = r.String()
	if c.Pending {
		c.Replaces, c.Overlap = r.Uint(), int64(r.Uint())
	}
	if c.Method.hasKey() {
		c.Key = []byte(r.String())
	}
	return c
}

// row is an account as it is kept, and as it is in a snapshot.
func (a *Account) row() string {
	b := append(wire.AppendString(make([]byte, 0, 64), a.Device), byte(a.State))
	for i := range a.Credentials {
		b = a.Credentials[i].append(b)
	}
	return string(b)
}

func readAccount(row string) (a Account, err error) {
	r := wire.NewReader([]byte(row))
	a.Device, a.State = r.String(), State(r.Byte())
	for r.Err() == nil && r.Len() > 0 {
		a.Credentials = append(a.Credentials, readCredential(r))
	}
	return a, r.Err()
}
