package host

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/cluster/blob"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/auth/authority"
	"github.com/sluice-iot/sluice/internal/features/firmware"
	"github.com/sluice-iot/sluice/internal/features/models"
	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/store/postgres"
	"github.com/sluice-iot/sluice/telemetry"
)

// BeginRestore creates a cluster that waits for FinishRestore. All of these can be repeated.
func (s *Service) BeginRestore(ctx context.Context, q *transfer.Restore) (p transfer.Plan, err error) {
	st := s.Meta.State()
	p.Cluster, p.Nodes = st.ClusterID, len(st.Nodes)
	p.Isolated = q.Isolated
	switch r := recordOf(st); {
	case Isolated(st) && !q.Isolated:
		return p, conflict("these nodes are an isolated copy: continue with --isolated, or empty their data directories to restore for production")
	case r != nil && q.Isolated && !Isolated(st):
		return p, conflict("these nodes were restored without --isolated: an isolated copy needs empty nodes")
	case r != nil && r.Backup == q.Backup && !r.Done.IsZero():
		p.Done = true
		return p, nil
	case st.Initialized() && !Pending(st):
		return p, conflict("these nodes already form cluster %s, and a restore needs empty nodes: start them with empty data directories, and do not run `sluice cluster init`", st.ClusterID)
	}
	spec, err := s.possible(st, q)
	if err != nil {
		return p, err
	}
	if p.Unusable, err = checkSealed(s.Authority.Secrets(), q); err != nil {
		return p, err
	}
	if err := s.checkDatabase(ctx, q.Isolated); err != nil {
		return p, err
	}
	p.Nodes = max(p.Nodes, len(spec.Nodes))
	if s.Database != nil {
		if p.Stored, err = postgres.StoredOf(ctx, *s.Database, q.Of.ID, q.Of.Groups); err != nil {
			return p, unavailable(fmt.Errorf("check which rows the database contains: %w", err))
		}
	}
	if q.Check {
		return p, nil
	}
	pending := record{Backup: q.Backup, Cluster: q.Of.ID, Database: q.Of.Database}
	pending.Meanings = impliedMeanings(q.Of.Feature)
	if pending.Hold, err = s.holdFor(recordOf(st), q); err != nil {
		return p, err
	}
	if st.Initialized() {
		err = s.set(ctx, kind, recordDocument, pending.text())
	} else {
		spec.Settings = map[string]meta.Documents{kind: {Version: 1, Texts: map[string]string{originDocument: q.Of.Origin, recordDocument: pending.text()}}}
		if q.Isolated {
			spec.Settings[kind].Texts[isolatedDocument] = "true"
		}
		err = s.Meta.Init(ctx, spec)
	}
	if errors.Is(err, meta.ErrInitialized) || errors.Is(err, meta.ErrFeature) {
		return p, conflict("%w", err)
	}
	if err == nil {
		p.Cluster = s.Meta.State().ClusterID
		p.Shards, err = s.awaitStaged(ctx, q.Backup)
	}
	p.Hold = pending.Hold
	return p, unavailable(err)
}

// possible says what keeps these nodes from becoming the cluster of a backup.
func (s *Service) possible(st *meta.State, q *transfer.Restore) (spec meta.InitSpec, err error) {
	switch {
	case q.Backup == "" || q.Of.Origin == "":
		return spec, fmt.Errorf("the request specifies no backup: use sluice backup restore: %w", v1.ErrInvalid)
	case q.Of.Feature > meta.FeatureLevel:
		return spec, conflict("the backup was created by version %s, which is newer than these nodes (%s): upgrade them", q.Of.Version, s.Version)
	case q.Of.Database && s.Database == nil:
		return spec, conflict("the backed-up cluster stored its rows in a database: set store.database on these nodes to that database or a copy of it")
	case !q.Of.Database && s.Database != nil:
		return spec, conflict("the backed-up cluster stored its rows in files: start these nodes without store.database")
	}
	if _, _, err := s.authorityFor(q.Authority, q.Secret); err != nil {
		return spec, err
	}
	if st.Initialized() {
		if !layout(st).Equal(q.Of.Layout) || Origin(st) != q.Of.Origin {
			return spec, conflict("these nodes have started restoring backup %s, which is from another cluster or has different shards: restore that backup, or empty their data directories", recordOf(st).Backup)
		}
		return spec, nil
	}
	if spec, err = initSpec(q.Of.Layout); err != nil {
		return spec, err
	}
	spec.Replicas = cmp.Or(q.Replicas, meta.ReplicasDefault)
	if spec.Nodes, err = s.Founders(q.Nodes); err != nil {
		return spec, err
	}
	if err := spec.Validate(); err != nil {
		return spec, fmt.Errorf("%w: %w", err, v1.ErrInvalid)
	}
	return spec, nil
}

// authorityFor makes the authority of a backup one for these nodes. If they have one of their own, that stays trusted:
// their certificates are of it until they have noticed.
func (s *Service) authorityFor(text, secret string) (sealed string, both bool, err error) {
	if text == "" {
		return "", false, nil
	}
	a, err := s.Authority.Open(text)
	if err != nil && secret != "" {
		a, err = authority.Open(text, []byte(secret))
	}
	if err != nil {
		return "", false, conflict("%w: pass the old cluster's secret with --secret-file, or use --without-authority, which invalidates the certificates issued by its CA", err)
	}
	if own, err := s.Authority.Authority(); err == nil {
		a, both = a.Succeed(own)
	}
	sealed, err = s.Authority.Seal(a)
	return sealed, both, err
}

// set returns when the state of this node has the change, so that the next one expects the right version.
func (s *Service) set(ctx context.Context, kind, name, text string) error {
	if err := s.Meta.Propose(ctx, meta.SetDocument{Kind: kind, Expect: s.Meta.State().Settings[kind].Version, Name: name, Text: text}); err != nil {
		return err
	}
	return s.Meta.Sync(ctx)
}

// replicasOf are the first replicas of a shard whose data directories are still there. The others are rebuilt later.
func replicasOf(st *meta.State, id telemetry.ShardID) ([]string, error) {
	all := foundersOf(st, id)
	left := slices.DeleteFunc(slices.Clone(all), func(peer string) bool { _, ok := st.ByPeer(peer); return !ok })
	if 2*len(left) <= len(all) {
		return nil, conflict("most nodes of shard %d were replaced during the restore: empty the data directories of all nodes and start over", id)
	}
	return left, nil
}

const (
	// joinMax is how long the nodes of a new cluster may take to hear of it.
	joinMax   = 30 * time.Second
	joinPause = 100 * time.Millisecond
)

// awaitStaged is staged, for nodes that may still be joining.
func (s *Service) awaitStaged(ctx context.Context, backup string) ([]transfer.Staged, error) {
	for end := time.Now().Add(joinMax); ; time.Sleep(joinPause) {
		out, err := s.staged(ctx, backup)
		if err == nil || errors.Is(err, v1.ErrConflict) || ctx.Err() != nil || time.Now().After(end) {
			return out, err
		}
	}
}

// staged asks all nodes what they have of a backup.
func (s *Service) staged(ctx context.Context, backup string) ([]transfer.Staged, error) {
	ctx, cancel := context.WithTimeout(ctx, syncMax)
	defer cancel()
	st, have := s.Meta.State(), map[string]map[telemetry.ShardID]transfer.Staged{}
	for _, a := range stagedMethod.AskAll(ctx, s.Nodes, s.Meta.Peers(), backup) {
		if a.Err != nil {
			return nil, fmt.Errorf("a restore needs all nodes, but %s is not participating: %w", nameOf(a.Peer), a.Err)
		}
		have[a.Peer] = a.Value
	}
	out := make([]transfer.Staged, len(st.Table))
	for i := range out {
		id := telemetry.ShardID(i)
		peers, err := replicasOf(st, id)
		if err != nil {
			return nil, err
		}
		out[i] = transfer.Staged{Files: math.MaxUint64, Index: have[peers[0]][id].Index}
		for _, peer := range peers {
			if out[i].Files = min(out[i].Files, have[peer][id].Files); have[peer][id].Index != out[i].Index {
				out[i].Index = 0
			}
		}
	}
	return out, nil
}

// WriteFiles restores the stored files of a shard.
func (s *Service) WriteFiles(ctx context.Context, to transfer.Target, body io.Reader) error {
	return s.write(ctx, writeFiles, to, body)
}

// WriteSnapshot restores the snapshot of a shard.
func (s *Service) WriteSnapshot(ctx context.Context, to transfer.Target, body io.Reader) error {
	return s.write(ctx, writeSnapshot, to, body)
}

// write passes a stream on to all replicas of a shard.
func (s *Service) write(ctx context.Context, do string, to transfer.Target, body io.Reader) error {
	st, err := s.restoring(to.Backup)
	if err != nil {
		return unavailable(fmt.Errorf("node %s: %w", nameOf(s.Self), err))
	}
	if int(to.Shard) >= len(st.Table) {
		return fmt.Errorf("there is no shard %d: %w", to.Shard, v1.ErrInvalid)
	}
	peers, err := replicasOf(st, to.Shard)
	if err != nil {
		return err
	}
	if do == writeSnapshot && s.Database != nil {
		if err := s.checkDatabase(ctx, Isolated(st)); err != nil {
			return err
		}
		var head bytes.Buffer
		var seed transfer.Seed
		if err := transfer.NewReader(io.TeeReader(body, &head)).First(&seed); err != nil {
			return fmt.Errorf("%w: %w", err, v1.ErrInvalid)
		}
		if err := postgres.BeginAt(ctx, *s.Database, st.ClusterID, to.Shard, seed.Stored); err != nil {
			return unavailable(fmt.Errorf("record the starting position of shard %d in the database: %w", to.Shard, err))
		}
		body = io.MultiReader(&head, body)
	}
	return unavailable(s.tee(ctx, peers, order{Do: do, Source: transfer.Source{Shard: to.Shard}, Backup: to.Backup}, body))
}

// WriteFirmware restores a firmware file.
func (s *Service) WriteFirmware(ctx context.Context, backup, sum string, size int64, body io.Reader) error {
	if _, err := s.restoring(backup); err != nil {
		return unavailable(fmt.Errorf("node %s: %w", nameOf(s.Self), err))
	}
	if err := (manifest.Manifest{Model: "any", Version: "any", SHA256: sum, Size: size}).Check(); err != nil {
		return err
	}
	_, err := s.Firmware.Put(ctx, blob.Ref{SHA256: sum, Size: size}, body)
	return unavailable(err)
}

// FinishRestore completes a restore.
func (s *Service) FinishRestore(ctx context.Context, q *transfer.Finish) (out transfer.Started, err error) {
	switch r := recordOf(s.Meta.State()); {
	case r == nil || r.Backup != q.Backup:
		return out, conflict("these nodes are not being restored from backup %s", q.Backup)
	case r.Done.IsZero():
		if out.Notes, err = s.finish(ctx, q, r); err != nil {
			return out, unavailable(err)
		}
	}
	for end := time.Now().Add(transfer.StartMax); ctx.Err() == nil; time.Sleep(joinPause) {
		err := s.Ready()
		if err == nil || errors.As(err, new(*apitype.ReadyButError)) {
			break
		}
		if time.Now().After(end) {
			out.Waits = err.Error()
			break
		}
	}
	return out, ctx.Err()
}

func (s *Service) finish(ctx context.Context, q *transfer.Finish, r *record) (notes []string, err error) {
	shards, err := s.awaitStaged(ctx, q.Backup)
	if err != nil {
		return nil, err
	}
	for id, have := range shards {
		if r.Indexes = append(r.Indexes, have.Index); have.Index == 0 {
			return nil, conflict("shard %d is not on all of its nodes: run the restore again", id)
		}
	}
	if notes, err = s.adapt(q); err != nil {
		return nil, err
	}
	settings := maps.Collect(maps.All(q.Settings))
	r.addMeanings(settings)
	notes = slices.Concat(notes, s.addHold(settings, r), s.keepClosed(settings))
	if err := s.CheckSettings(settings); err != nil {
		return nil, conflict("%v", err)
	}
	if err := s.replaceSettings(ctx, settings); err != nil {
		return nil, err
	}
	docs := s.Meta.State().Settings[kind]
	if _, err := s.restoring(q.Backup); err != nil {
		return nil, conflict("another restore has started in the meantime")
	}
	if Isolated(s.Meta.State()) {
		notes = append(notes, IsolationNotice)
	}
	r.Done = time.Now().UTC()
	s.logger.Info("cluster restored", "backup", q.Backup)
	return notes, s.Meta.Propose(ctx, meta.SetDocument{Kind: kind, Expect: docs.Version, Name: recordDocument, Text: r.text()})
}

// adapt changes what the settings say of the old nodes.
func (s *Service) adapt(q *transfer.Finish) (notes []string, err error) {
	if texts := q.Settings[authority.Kind]; texts[authority.Kind] != "" {
		var both bool
		if texts[authority.Kind], both, err = s.authorityFor(texts[authority.Kind], q.Secret); err != nil {
			return nil, err
		}
		if both {
			notes = append(notes, "the nodes now present certificates from the backup's CA, so use its ca.pem; run `sluice cert authority replace finish` to stop trusting their previous CA")
		}
	}
	notes = append(notes, reseal(append(s.Authority.Secrets(), q.Secret), q.Settings)...)
	if texts := q.Settings[retention.Kind]; texts[retention.Kind] != "" {
		texts[retention.Paused] = retention.AfterRestore
		notes = append(notes, retention.PauseNotice(retention.AfterRestore))
	}
	artefacts := q.Settings[firmware.ArtefactsKind]
	for name, text := range artefacts {
		var a manifest.Artefact
		if json.Unmarshal([]byte(text), &a) == nil && a.Bucket != s.firmwareInBucket() {
			a.Bucket = s.firmwareInBucket()
			b, err := json.Marshal(a)
			if err != nil {
				return nil, err
			}
			artefacts[name] = string(b)
		}
	}
	return notes, models.Relocate(q.Settings[models.Kind], s.firmwareInBucket())
}

// replaceSettings also removes what an attempt with another backup has left.
func (s *Service) replaceSettings(ctx context.Context, want transfer.Settings) error {
	have := s.Meta.State().Settings
	for _, k := range slices.Concat(slices.Collect(maps.Keys(have)), slices.Collect(maps.Keys(want))) {
		if slices.Contains(ofTheNodes, k) {
			continue
		}
		for _, name := range slices.Concat(slices.Collect(maps.Keys(have[k].Texts)), slices.Collect(maps.Keys(want[k]))) {
			if s.Meta.State().Settings[k].Texts[name] == want[k][name] {
				continue
			}
			if err := s.set(ctx, k, name, want[k][name]); err != nil {
				return fmt.Errorf("restore %s %s: %w", k, name, err)
			}
		}
	}
	return nil
}
