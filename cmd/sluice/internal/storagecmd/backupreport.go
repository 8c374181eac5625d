package storagecmd

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/features/backup"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

const (
	// seriesAgeMin lets a continuous backup restart, or copy large snapshots, without an alarm.
	seriesAgeMin = time.Hour
	// reportsPerAge bounds the reports, each of which changes the settings and is audited.
	reportsPerAge = 6
)

// maxAge returns the age that the latest backup may reach, and whether the cluster is told.
func (c *backupCreateCmd) maxAge() (age time.Duration, declared bool, err error) {
	if c.MaxAge == "" {
		return max(3*c.Every, seriesAgeMin), c.Every > 0, nil
	}
	age, err = duration.Parse(c.MaxAge)
	if err != nil || age != 0 && age < max(time.Second, 2*c.Every) {
		return 0, false, fmt.Errorf("invalid --max-age %q: use a duration such as 26h that is at least twice --every, or 0s", c.MaxAge)
	}
	return age, true, nil
}

// report tells the cluster of a complete backup, unless it has done so recently.
func (c *backupCreateCmd) report(ctx context.Context) error {
	age, declared, err := c.maxAge()
	if !declared || !c.reported.IsZero() && (age == 0 || time.Since(c.reported) < age/reportsPerAge) {
		return err
	}
	c.reported = time.Now()
	if err := withCluster(c.APIFlags, func(cl *client.Client) error { return cl.ReportBackup(ctx, age) }); err != nil {
		return fmt.Errorf("the backup is complete, but reporting it to the cluster failed: %w", err)
	}
	return nil
}

// reportSingle tells the cluster of a complete backup for which no age is declared.
func (c *backupCreateCmd) reportSingle(ctx context.Context, m *backup.Manifest) error {
	if c.MaxAge != "" || m.Cluster.Feature < feature.Version14 {
		return nil
	}
	return withCluster(c.APIFlags, func(cl *client.Client) error { return cl.ReportBackup(ctx, -1) })
}
