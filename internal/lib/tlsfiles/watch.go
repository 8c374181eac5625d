package tlsfiles

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// watchEvery is how soon a renewed file ends the alarm about it.
const watchEvery = 30 * time.Second

// Watch tells before certificates expire. Renewed files are read by those that use them.
type Watch struct{ warnings atomic.Pointer[[]alarm.Alarm] }

// Alarms are the warnings, each with its setting.
func (w *Watch) Alarms() []alarm.Alarm {
	if list := w.warnings.Load(); list != nil {
		return *list
	}
	return nil
}

// Run looks at the files of some settings until ctx ends.
func (w *Watch) Run(ctx context.Context, logger *slog.Logger, reg prometheus.Registerer, files map[string]Files) {
	if len(files) == 0 {
		return
	}
	expiry := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "sluice_node_certificate_expiry_timestamp_seconds",
		Help: "Expiry of the certificate of a setting, or of its last CA certificate if earlier, in Unix time.",
	}, []string{"setting"})
	due := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "sluice_node_certificate_renewal_timestamp_seconds",
		Help: "Renewal deadline of the certificate, in Unix time: 30 days before expiry, or a third of its lifetime if that is shorter.",
	}, []string{"setting"})
	reg.MustRegister(expiry, due)
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	for {
		var warnings []alarm.Alarm
		for setting, f := range files {
			e, err := f.Expiry()
			if err != nil {
				warnings = append(warnings, alarm.New(alarm.CertificateExpiring, "setting/"+setting,
					setting+": "+err.Error()+"; the previously loaded files remain in use"))
				continue
			}
			expiry.WithLabelValues(setting).Set(float64(e.Until.Unix()))
			due.WithLabelValues(setting).Set(float64(e.due().Unix()))
			if text := e.Warning(clock.Now()); text != "" {
				warnings = append(warnings, alarm.New(alarm.CertificateExpiring, "setting/"+setting,
					setting+": "+text+"; the new file is loaded without a restart"))
			}
		}
		alarm.Sort(warnings)
		for _, a := range warnings {
			if !slices.Contains(w.Alarms(), a) {
				logger.Warn("certificate needs attention", "err", a.Text)
			}
		}
		w.warnings.Store(&warnings)
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
