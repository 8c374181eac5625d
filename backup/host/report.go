package host

import (
	"context"
	"fmt"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/control/backupwatch"
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// ReportBackup implements api.BackupReports.
func (s *Service) ReportBackup(ctx context.Context, maxAge time.Duration) error {
	state := s.Meta.State()
	if err := feature.Require(state.Feature, feature.Version12, "alarms about backups"); err != nil {
		return fmt.Errorf("%w: %w", v1.ErrConflict, err)
	}
	text := backupwatch.Report{Cluster: state.ClusterID, Time: time.Now(), MaxAge: maxAge}.Text()
	return unavailable(s.Settings.Change(ctx, backupwatch.Name, backupwatch.Name, func(string) (string, error) { return text, nil }))
}
