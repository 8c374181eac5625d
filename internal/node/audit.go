package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os/user"
	"path/filepath"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/control/health"
	"github.com/sluice-iot/sluice/internal/control/recovery"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/telemetry"
)

// openAudit opens this node's part of the audit log.
func (n *node) openAudit() {
	disk := n.sys.disk
	if disk == nil {
		disk = vfs.OS{}
	}
	n.audit = audit.OpenEncrypted(n.logger, disk, n.sys.dir(n.cfg.Node.Data, "audit"), string(n.identity.Node()), n.keyring)
	n.alarms.RegisterOwn(health.Coded(alarm.AuditFailing, n.audit.Troubles))
}

// sendAudit brings records to the shard that keeps the log.
func (n *node) sendAudit(ctx context.Context, request []byte) error {
	s := n.meta.State()
	if s.Shards == 0 {
		return audit.ErrNotYet
	}
	ctx, cancel := context.WithTimeout(ctx, auditSendMax)
	defer cancel()
	_, err := n.router.Call(ctx, telemetry.ShardOf(chain.Home, s.Shards), request)
	return err
}

// auditSendMax is how long to look for the leader of that shard before the next attempt.
const auditSendMax = 10 * time.Second

// clientRefused records that an MQTT client may not connect. What it has shown is not named: it may be a secret.
func (n *node) clientRefused(client string, remote net.Addr, why string) {
	from, _, err := net.SplitHostPort(remote.String())
	if err != nil {
		from = remote.String()
	}
	n.audit.Refuse(audit.Act{Action: "mqtt-connect", From: from, Target: client}, why)
}

// packetRefused records that a policy does not allow a packet. Those of one client are summed up, with the first topic.
func (n *node) packetRefused(c *auth.Client, action auth.Action, topic string) {
	if action == auth.Connect {
		return // clientRefused hears of it
	}
	n.audit.Refuse(audit.Act{
		Action: "mqtt-" + action.String(), From: c.Address.String(), Who: auth.Principal{Name: c.Identity}, Target: c.ID, Details: map[string]string{"topic": topic},
	}, "no policy allows it")
}

// credentialActs are what devices do with their credentials by themselves.
var credentialActs = map[credentials.Act]string{
	credentials.Learn: "learn-credential", credentials.Issue: "issue-certificate", credentials.Renew: "renew-certificate", credentials.Enroll: "enroll-certificate", credentials.Revoke: "revoke-credential",
}

// credentialChanged records what a device has got or lost by itself.
func (n *node) credentialChanged(c *credentials.Change) {
	action := credentialActs[c.Do]
	if action == "" {
		return
	}
	a := audit.Act{Log: chain.Devices, Action: action, Target: c.Device, Details: map[string]string{"method": c.Credential.Method.String(), "note": c.Credential.Note}}
	if c.Credential.Method == credentials.Certificate {
		a.Details["credential"] = c.Credential.Name()
	}
	n.audit.Record(a, nil)
}

// beginRecovery records that somebody makes a stopped node go on alone. It is sent when the node has started.
func (n *node) beginRecovery(r recovery.Request) (end func(error), err error) {
	log := audit.OpenEncrypted(n.logger, vfs.OS{}, filepath.Join(n.cfg.Node.Data, "audit"), string(n.identity.Node()), n.keyring)
	who := auth.Principal{Role: rbac.Admin, Credential: "data directory"}
	if u, err := user.Current(); err == nil {
		who.Name = u.Username
	}
	entry, err := log.Begin(audit.Act{Who: who, Action: "recover", Target: string(n.identity.Node()), Details: map[string]string{"survivors": fmt.Sprint(r.Survivors), "accept_loss": fmt.Sprint(r.AcceptLoss)}})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("recovery not started: %w", err), log.Close())
	}
	return func(err error) {
		cause := ""
		if err != nil {
			cause = err.Error()
		}
		entry.End(audit.OutcomeOf(err), cause)
		if err := log.Close(); err != nil {
			n.logger.Warn("audit log", "err", err)
		}
	}, nil
}
