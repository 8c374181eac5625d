package tables

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/features/feed"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
	"github.com/sluice-iot/sluice/store/postgres"
)

// Documents stores the settings. It is implemented by *settings.Settings.
type Documents interface {
	Texts(ctx context.Context, kind string) map[string]string
	Change(ctx context.Context, kind, name string, edit func(old string) (string, error)) error
}

// Service changes the tables of the whole cluster.
type Service struct {
	Documents Documents
	Feed      *feed.Service
}

// SettingsKind describes the documents. They are encrypted, because a URL can have a password. use may be nil.
func SettingsKind(keys secretbox.Keyring, use func(texts map[string]string) error) settings.Kind {
	check := func(texts map[string]string, name string) error {
		_, err := parse(name, texts[name])
		return err
	}
	return settings.Kind{
		Name: Kind, Max: tablesMax, BytesMax: bytesMax, Check: check, Use: use,
		Keys: keys, HasSecrets: func(string) bool { return true },
	}
}

// Read returns all settings with their URLs.
func (s *Service) Read(ctx context.Context) (map[string]Table, error) {
	all := map[string]Table{}
	for name, text := range s.Documents.Texts(ctx, Kind) {
		var doc document
		if err := json.Unmarshal([]byte(text), &doc); err != nil {
			return nil, fmt.Errorf("decode table %s: %w", name, err)
		}
		all[name] = doc.Table
	}
	return all, nil
}

// Set creates or replaces a setting without waiting for its database.
func (s *Service) Set(ctx context.Context, name string, table Table) error {
	err := s.Documents.Change(ctx, Kind, name, func(old string) (string, error) {
		doc := document{Table: table, ID: rand.Text(), Created: clock.Now().UnixMicro()}
		if before, err := parse(name, old); err == nil {
			doc.ID = before.ID
			doc.Created = before.Created
		}
		text, err := json.Marshal(doc)
		return string(text), err
	})
	if err != nil {
		return err
	}
	return settings.BeforeCommit(ctx, func(ctx context.Context) error {
		return s.Feed.Create(ctx, consumerOf(name), table.From != fromNow)
	})
}

// Delete removes a setting and its position in the feed. The table and its rows stay.
func (s *Service) Delete(ctx context.Context, name string) error {
	err := s.Documents.Change(ctx, Kind, name, func(old string) (string, error) {
		if old == "" {
			return "", fmt.Errorf("table %s: %w", name, v1.ErrNotFound)
		}
		return "", nil
	})
	if err != nil {
		return err
	}
	return settings.AfterCommit(ctx, func(ctx context.Context) error {
		if err := s.Feed.Delete(ctx, consumerOf(name)); !errors.Is(err, v1.ErrNotFound) {
			return err
		}
		return nil
	})
}

// Unwritten returns an upper bound of the readings that a table has yet to get.
func (s *Service) Unwritten(ctx context.Context, name string) (uint64, error) {
	c, err := s.Feed.Consumer(ctx, consumerOf(name))
	if errors.Is(err, v1.ErrNotFound) {
		return 0, nil
	}
	return c.Records, err
}

// checkTimeout keeps an unreachable database from delaying a change for long.
const checkTimeout = 5 * time.Second

// CheckConnection returns an error unless this node can log in to the database of a table.
func CheckConnection(ctx context.Context, table Table) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	conn, err := postgres.Connect(ctx, table.URL)
	if err != nil {
		return err
	}
	return conn.Close(ctx)
}
