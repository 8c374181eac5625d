package devices

import (
	"context"
	"errors"
	"net"
	"strings"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/telemetry"
)

// SharedKey looks up a PSK identity, which is DEVICE or DEVICE/CREDENTIAL.
func (l *Login) SharedKey(ctx context.Context, identity string, from net.Addr) (id string, key []byte, err error) {
	id, name, _ := strings.Cut(identity, "/")
	if telemetry.ValidDeviceID(id) {
		account, err := l.Account(ctx, id)
		if err != nil && !errors.Is(err, device.ErrNotFound) {
			return "", nil, err
		}
		if key = account.SharedKey(name, clock.Now().Unix()); key != nil {
			if key, err = l.cfg.Vault.open(ctx, key); err != nil {
				return "", nil, l.Refuse(ctx, &broker.Credentials{Client: id, Remote: from}, "the pre-shared key was encrypted with a different cluster.secret", "",
					"give the nodes that secret as cluster.other_secret, or register the key again")
			}
			return id, key, nil
		}
	}
	return "", nil, l.Refuse(ctx, &broker.Credentials{Client: id[:min(len(id), telemetry.DeviceIDBytesMax)], Remote: from}, "the PSK identity is not a device with a valid pre-shared key", "",
		"create a key: sluice device register "+shell(id)+" --psk")
}

// WrongKey records a handshake that did not complete. DTLS does not distinguish a wrong key from lost datagrams.
func (l *Login) WrongKey(id string, from net.Addr) {
	l.refusals.add(id, from, refuse("the DTLS handshake did not complete, probably because the pre-shared key is wrong", "",
		"check whether the client expects the key as text or in hexadecimal; to use a second key, set the identity to "+id+"/CREDENTIAL"))
}

// sessionless adds the checks that the shard of an MQTT session makes during a CONNECT.
func (l *Login) sessionless(ctx context.Context, c *broker.Credentials, suspect bool) (id broker.Identity, err error) {
	name, proof := c.Client, credentials.Proof{Vouched: l.Mode() == Off}
	if c.SharedKey != nil {
		shown := credentials.OfSharedKey(c.Username, c.SharedKey).Shown
		name, proof = c.Username, credentials.Proof{Shown: []credentials.Shown{shown}}
		id = broker.Identity{Name: name, Key: shown.Digest.Key()}
	} else if id, err = l.identify(ctx, c, suspect); err != nil || !id.Unproven() {
		return id, err
	}
	verdict, err := l.judge(ctx, name, &proof)
	if err != nil {
		return broker.Identity{}, err
	}
	if verdict == credentials.Refused || verdict == credentials.Unknown && c.SharedKey != nil {
		return broker.Identity{}, refuse("device "+name+" is not allowed to log in, or its credential is missing or revoked", "", "see sluice device credentials "+shell(name))
	}
	return id, nil
}
