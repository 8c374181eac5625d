package host

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/internal/control/backupwatch"
)

// ReportBackup implements api.BackupReports.
func (s *Service) ReportBackup(ctx context.Context, maxAge time.Duration) error {
	state := s.Meta.State()
	text := backupwatch.Report{Cluster: state.ClusterID, Time: time.Now(), MaxAge: maxAge}.Text()
	return unavailable(s.Settings.Change(ctx, backupwatch.Name, backupwatch.Name, func(string) (string, error) { return text, nil }))
}
