package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/broker/ingest/backlog"
	"github.com/sluice-iot/sluice/cluster/blob"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/control/health"
	"github.com/sluice-iot/sluice/internal/features/firmware"
	"github.com/sluice-iot/sluice/internal/features/firmware/hawkbit"
	"github.com/sluice-iot/sluice/internal/features/firmware/rollout"
	"github.com/sluice-iot/sluice/internal/features/firmware/stream"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/store/bucket"
)

// updates is what gives devices their firmware.
type updates struct {
	files    *blob.Store
	bucket   *bucket.S3 // nil: there is none
	library  *firmware.Library
	rollouts *rollout.Service
	hawkBit  *hawkbit.Service
}

// firmwareSettings are used once the API is served.
func (n *node) firmwareSettings() []settings.Kind {
	u := &n.updates
	return []settings.Kind{
		{Name: firmware.KeysKind, Max: firmware.KeysMax, BytesMax: 1 << 10, Check: firmware.CheckKey, Use: func(texts map[string]string) error { return u.library.UseKeys(texts) }},
		{Name: firmware.ArtefactsKind, Max: firmware.ArtefactsMax, BytesMax: firmware.ArtefactBytesMax, Check: firmware.CheckArtefact, Use: func(texts map[string]string) error { return u.library.UseArtefacts(texts) }},
		{Name: rolloutspec.Kind, Max: rolloutspec.RecordsMax, BytesMax: rolloutspec.RecordBytesMax, Check: rollout.Check, Use: func(texts map[string]string) error { return u.rollouts.Use(texts) }},
	}
}

// openFirmware talks to nobody yet.
func (n *node) openFirmware() (err error) {
	c, u := &n.cfg.Firmware, &n.updates
	var objects blob.Bucket
	in := n.cfg.firmwareBucket()
	if client := in.Client(); in.Endpoint != "" {
		client.MediaType = "application/octet-stream"
		if u.bucket, err = bucket.New(client); err != nil {
			return fmt.Errorf("firmware.bucket: %w", err)
		}
		objects = u.bucket
	}
	var disk vfs.FS = vfs.OS{}
	if n.sys.disk != nil {
		disk = n.sys.disk
	}
	folder, peers := in.Folder(), blob.Cluster{RPC: n.nodes, List: n.firmwareNodes}
	u.files, err = blob.New(n.logger, blob.Config{
		Dir: n.sys.dir(n.cfg.Node.Data, "firmware"), Room: n.firmwareRoom, Prefix: func() string { return folder + n.identity.ClusterID() + "/firmware/" },
		OnNodes: n.staysInside,
	}, disk, peers, objects)
	if err != nil {
		return err
	}
	peers.Serve(u.files)
	own := "http://" + n.cfg.HTTP.Advertise
	if n.cfg.HTTP.TLS.Cert != "" {
		own = "https://" + n.cfg.HTTP.Advertise
	}
	u.library = firmware.NewLibrary(firmware.Config{
		URL: c.URL, OwnURL: own, Secrets: []string{n.cfg.Cluster.Secret, n.cfg.Cluster.OtherSecret},
	}, firmwareDocuments{n.settings}, u.files)
	stream.Serve(n.aws, u.library)
	n.alarms.RegisterOwn(health.Coded(alarm.FirmwareUnavailable, func() []string { return u.library.Troubles(clock.Now()) }))
	n.openRollouts()
	return nil
}

// openRollouts joins firmware and jobs.
func (n *node) openRollouts() {
	u, count := &n.updates, func() uint32 { return n.meta.State().Shards }
	u.rollouts = rollout.New(n.logger, rollout.Deps{
		Documents: firmwareDocuments{n.settings}, Library: u.library, Jobs: n.jobs, Shards: n.router, Count: count, Audit: n.audit.Record,
		WithheldBefore: n.withheldBefore,
		Now:            func() time.Time { return n.sys.clock.Wall(time.Now()) },
		Leader: func() (string, bool) {
			leader, _ := n.meta.State().ByPeer(n.meta.Leader())
			return string(leader.ID), n.meta.IsLeader()
		},
	})
	u.hawkBit = &hawkbit.Service{Sleep: n.cfg.Firmware.Poll, Library: u.library, Shards: n.router, Count: count, Ask: n.jobs.Ask, Artefact: u.rollouts.Artefact}
	u.library.Needed, u.library.Fleet = u.rollouts.Needed, firmwareFleet{n}
	n.jobs.Expand = func(id string, document []byte) []byte { return u.library.ExpandFor(id, document, clock.Now()) }
	n.alarms.Register(func() []alarm.Alarm { return u.rollouts.AlarmDetails(time.Now()) })
}

// runFirmware keeps the copies of this node until ctx ends.
func (n *node) runFirmware(ctx context.Context) {
	n.updates.files.Run(ctx)
	if b := n.updates.bucket; b != nil {
		b.Close()
	}
}

func (n *node) firmwareNodes() (out []blob.Node) {
	for _, m := range n.meta.State().Nodes {
		self := m.Peer() == n.identity.Peer()
		out = append(out, blob.Node{Name: string(m.ID), Peer: m.Peer(), Zone: string(m.Zone), Self: self, Reachable: self || n.alive(m.Peer())})
	}
	slices.SortFunc(out, func(a, b blob.Node) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// firmwareFreePercent of the disk are left by firmware: telemetry is refused at 10.
const firmwareFreePercent = 11

func (n *node) firmwareRoom(size int64) error {
	free, all := backlog.Free(n.cfg.Node.Data), backlog.Size(n.cfg.Node.Data)
	if n.sys.disk != nil || free < 0 || free-size >= all/100*firmwareFreePercent {
		return nil
	}
	return manifest.Errorf(manifest.ErrConflict, "node %s has %d MiB free, and another %d MiB would leave less than the %d %% of its disk reserved for telemetry: delete firmware or free some space",
		n.identity.Node(), free>>20, (size+1<<20-1)>>20, firmwareFreePercent)
}

// firmwareDocuments are the settings, with the errors of package manifest.
type firmwareDocuments struct {
	*settings.Settings
}

// Change implements firmware.Documents.
func (d firmwareDocuments) Change(ctx context.Context, kind, name string, edit func(string) (string, error)) error {
	err := d.Settings.Change(ctx, kind, name, edit)
	if errors.As(err, new(*settings.InvalidError)) {
		return manifest.Errorf(device.ErrInvalid, "%v", err)
	}
	return err
}
