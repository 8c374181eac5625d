package models

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/sluice-iot/sluice/anomaly/scoring"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/blob"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// reportTimeout keeps an unresponsive node from delaying a listing.
const reportTimeout = 3 * time.Second

var reportMethod = noderpc.Method[struct{}, map[string]nodeReport]{Name: "models"}

// Serve answers the status requests of other nodes.
func (m *Manager) Serve(nodes *noderpc.Nodes) {
	reportMethod.Handle(nodes, func(context.Context, struct{}) (map[string]nodeReport, error) {
		reports := map[string]nodeReport{}
		for _, w := range m.running() {
			reports[w.name] = w.status.snapshot()
		}
		return reports, nil
	})
}

// Service manages the models of the whole cluster.
type Service struct {
	*Deps
	Nodes *noderpc.Nodes
	Peers func() []string // the reachable nodes, including this one
}

// List returns all models, sorted by name.
func (s *Service) List(ctx context.Context) ([]v1.Model, error) {
	docs, _ := parseAll(s.Settings.Texts(ctx, Kind)) // the cluster's status names those that are invalid
	return s.withStatus(ctx, docs), nil
}

// Model returns one model.
func (s *Service) Model(ctx context.Context, name string) (v1.Model, error) {
	d, err := s.document(ctx, name)
	if err != nil {
		return v1.Model{}, err
	}
	return s.withStatus(ctx, []*document{d})[0], nil
}

func (s *Service) document(ctx context.Context, name string) (*document, error) {
	return parse(name, s.Settings.Texts(ctx, Kind)[name])
}

func (s *Service) withStatus(ctx context.Context, docs []*document) (models []v1.Model) {
	if len(docs) == 0 {
		return nil
	}
	ask, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	answers := reportMethod.AskAll(ask, s.Nodes, s.Peers(), struct{}{})
	ask, cancel = context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	for _, d := range docs {
		m := d.describe()
		if m.State = v1.ModelUnassigned; len(d.Assignments) > 0 {
			m.State = v1.ModelRunning
			var staleness scoring.Staleness
			for _, answer := range answers {
				addStatus(&m.ModelStatus, answer.Value[d.name].ModelStatus)
				staleness.Merge(answer.Value[d.name].Staleness)
			}
			m.Stale = staleness.Advice()
			if c, err := s.Feed.Consumer(ask, consumerOf(d.name)); err == nil {
				m.Lag = new(int64(c.Records))
			}
		}
		models = append(models, m)
	}
	return models
}

func addStatus(sum *v1.ModelStatus, node v1.ModelStatus) {
	sum.Rows, sum.Failed, sum.Waiting = sum.Rows+node.Rows, sum.Failed+node.Failed, cmp.Or(sum.Waiting, node.Waiting)
	if node.State == v1.ModelFailing {
		sum.State = node.State
	}
	if node.LastErrorAt != nil && (sum.LastErrorAt == nil || *node.LastErrorAt > *sum.LastErrorAt) {
		sum.LastError, sum.LastErrorAt = node.LastError, node.LastErrorAt
	}
}

// change commits what edit makes of a model. If create is set, a model that does not exist is passed as an empty one.
func (s *Service) change(ctx context.Context, name string, create bool, edit func(*document) error) (d *document, err error) {
	err = s.Settings.Change(ctx, Kind, name, func(old string) (_ string, err error) {
		if d = (&document{name: name}); old != "" || !create {
			if d, err = parse(name, old); err != nil {
				return "", err
			}
		}
		if err := edit(d); err != nil {
			return "", err
		}
		return d.text()
	})
	if errors.As(err, new(*settings.InvalidError)) {
		err = statusError{err, v1.ErrInvalid}
	}
	return d, err
}

// Add stores a file as the next version, or returns the latest version if that is the same.
func (s *Service) Add(ctx context.Context, name string, file []byte, spec v1.ModelSpec, note string) (v1.ModelVersion, error) {
	if err := CheckName(name); err != nil {
		return v1.ModelVersion{}, statusError{err, v1.ErrInvalid}
	}
	if len(note) > noteBytesMax || strings.ContainsFunc(note, unicode.IsControl) {
		return v1.ModelVersion{}, invalid("the note must be one line of at most %d bytes", noteBytesMax)
	}
	model, err := scoring.Load(file, scoring.Spec(spec))
	if err != nil {
		return v1.ModelVersion{}, statusError{err, v1.ErrInvalid}
	}
	ref, err := s.Files.Put(ctx, blob.Ref{SHA256: fmt.Sprintf("%x", sha256.Sum256(file)), Size: int64(len(file))}, bytes.NewReader(file))
	if err != nil {
		return v1.ModelVersion{}, fmt.Errorf("store the file of model %s: %w", name, err)
	}
	added := version{Bucket: ref.Bucket, ModelVersion: v1.ModelVersion{
		SHA256: ref.SHA256, Size: ref.Size, Created: v1.Time(clock.Now().UnixMicro()), Note: note, ModelSpec: v1.ModelSpec(model.Spec),
	}}
	d, err := s.change(ctx, name, true, func(d *document) error { return d.add(model.Kind, added) })
	if err != nil {
		return v1.ModelVersion{}, err
	}
	return d.Versions[len(d.Versions)-1].ModelVersion, nil
}

func (d *document) add(kind string, v version) error {
	switch latest, _ := d.version(0); {
	case latest == nil:
	case latest.SHA256 == v.SHA256 && reflect.DeepEqual(latest.ModelSpec, v.ModelSpec):
		return nil
	case d.Kind != kind:
		return conflict("model %s is of the kind %s, but the file is of the kind %s: choose another name", d.name, d.Kind, kind)
	case len(d.Versions) >= versionsMax:
		return conflict("model %s has %d versions, which is the limit: remove one with `sluice model delete %[1]s@%[3]d`", d.name, versionsMax, d.Versions[0].Version)
	}
	d.Last++
	v.Version = d.Last
	d.Kind, d.Versions = kind, append(d.Versions, v)
	return nil
}

// File returns the file of a model.
func (s *Service) File(ctx context.Context, name string, number int) ([]byte, error) {
	d, err := s.document(ctx, name)
	if err != nil {
		return nil, err
	}
	v, err := d.version(number)
	if err != nil {
		return nil, err
	}
	return s.readFile(ctx, v)
}

// Delete removes a version, or all if version is 0. It returns ErrConflict while one of them is assigned.
func (s *Service) Delete(ctx context.Context, name string, number int) error {
	var files []blob.Ref
	_, err := s.change(ctx, name, false, func(d *document) error {
		if _, err := d.version(number); err != nil {
			return err
		}
		if slices.ContainsFunc(d.Assignments, func(a v1.ModelAssignment) bool { return number == 0 || a.Version == number }) {
			return conflict("model %s is in use: assign another version, or run `sluice model unassign %[1]s --all`", name)
		}
		files = nil
		d.Versions = slices.DeleteFunc(d.Versions, func(v version) bool {
			if number != 0 && v.Version != number {
				return false
			}
			files = append(files, v.ref())
			return true
		})
		return nil
	})
	if err != nil {
		return err
	}
	used := FilesOf(s.Settings.Texts(ctx, Kind))
	for _, ref := range files { // nodes remove their own copies
		if !ref.Bucket || slices.Contains(used, ref) {
			continue
		}
		if err := s.Files.RemoveObject(ctx, ref); err != nil {
			return conflict("model %s was deleted, but its object %s remains in the bucket: %v", name, ref.SHA256, err)
		}
	}
	return nil
}
