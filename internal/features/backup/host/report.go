package host

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/internal/features/backup/backupwatch"
)

// ReportBackup records the outcome of a backup.
func (s *Service) ReportBackup(ctx context.Context, maxAge time.Duration) error {
	state := s.Meta.State()
	edit := func(old string) (string, error) {
		if maxAge < 0 {
			return backupwatch.Renew(old, state.ClusterID, time.Now()), nil
		}
		return backupwatch.Report{Cluster: state.ClusterID, Time: time.Now(), MaxAge: maxAge}.Text(), nil
	}
	if maxAge < 0 && state.Settings[backupwatch.Name].Texts[backupwatch.Name] == "" {
		return nil // no backup is expected
	}
	return unavailable(s.Settings.Change(ctx, backupwatch.Name, backupwatch.Name, edit))
}
