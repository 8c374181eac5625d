package rehearsal

import (
	"context"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/e2e/stock"
)

// rehearsal is one run. Its samples and disconnects belong to the monitor until that has stopped.
type rehearsal struct {
	*production
	history
	disconnects disconnects
	fleet       *fleet
	stock       *stock.Clients
	result      *report.Report
}

// probe returns the evidence for a statement, or an error.
type probe func(context.Context) (string, error)

func TestRehearsal(t *testing.T) {
	cfg := readConfig(t)
	r := &rehearsal{result: beginReport(t, &cfg, "Rehearsal of production", "rehearsal")}
	r.production = startProduction(t, cfg, cfg.logEnviron()...)
	r.check("The cluster is closed", r.checkClosed)
	r.fleet = r.startFleet(0)
	say("the fleet is reporting")
	sunk := newCensus(&r.fleet.routine)
	r.lake.consume(t, r.journal, sunk.addRecord)
	stopMonitor := background(t, r.monitor)
	viewer := r.openDashboards()
	faulty := r.startFaultyDevice()

	if cfg.sabotage {
		r.startStock()
		r.damage()
	} else {
		// The rotation comes first, so that clients reconnect under the new CA.
		r.endure(fault{"CA rotation", 7, r.rotateCA, nil})
		r.startStock()
		for _, f := range r.faults() {
			r.endure(f)
		}
	}
	r.quiet = time.Now()
	time.Sleep(max(r.share(40), time.Until(r.fleet.routine.Start.Add(cfg.duration))))
	viewer.stop()
	faulty.stop()
	r.check("Every message is acknowledged", func(context.Context) (_ string, err error) {
		r.end, err = r.fleet.finish()
		return report.Number(r.minute(r.end)) + " minutes", err
	})

	r.check("Stock clients lose nothing", r.checkStock)
	r.check("Invalid messages are quarantined", faulty.checkQuarantine)
	r.checkOutcome(sunk)
	stopMonitor()
	r.checkResources()
	warnings := r.readLogs()
	r.check("No alarm or error appears without a fault", func(context.Context) (string, error) {
		return report.Count(viewer.loads.Load()) + " plots and pages were loaded", r.journal.unexplained()
	})
	r.describe()
	r.result.Add(warnings)
	if cfg.sabotage {
		r.requireFailures()
	} else if r.result.Checks.Err() != nil {
		t.Error("the rehearsal has failed")
	}
}

func (r *rehearsal) check(statement string, p probe) {
	detail, err := p(r.t.Context())
	verdict := "ok"
	if err != nil {
		verdict, detail = "FAILED", err.Error()
	}
	say("%s: %s. %s", verdict, statement, detail)
	r.result.Check(statement, err == nil, "%s", detail)
}

func (r *rehearsal) checkOutcome(sunk *census) {
	// Deliveries may still be under way when the fleet stops. They share one deadline.
	deadline := time.Now().Add(r.patience())
	eventually := func(p probe) probe {
		return func(ctx context.Context) (detail string, err error) {
			err = await(ctx, time.Until(deadline), func() (err error) {
				detail, err = p(ctx)
				return err
			})
			return detail, err
		}
	}
	r.check("Alerts are the expected ones", eventually(r.checkAlerts))
	r.check("Notifications are the expected ones", eventually(r.checkNotifications))
	r.check("Commands are the expected ones", eventually(r.checkCommands))
	r.check("The sink has every reading", eventually(func(context.Context) (string, error) { return sunk.complete(r.end, true) }))
	r.check("The wide table has every reading once", eventually(r.checkTable))
	r.check("Readings are stored exactly once", r.checkReadings)
	r.check("Totals are the true ones", r.checkTotals)
	r.check("The history is in the tier", eventually(r.checkTier))
	r.check("The latest backup is intact", r.checkBackups)
}

func (r *rehearsal) checkResources() {
	r.check("Resident memory stays within the limit (MiB)", func(context.Context) (string, error) { return r.withinMemory(r.memoryMiB()) })
	r.check("Memory levels off (MiB)", func(context.Context) (string, error) { return r.level(liveMemory, mib, 16) })
	r.check("Goroutines level off", func(context.Context) (string, error) { return r.level(goroutines, 1, 10) })
	r.check("Descriptors level off", func(context.Context) (string, error) { return r.level(descriptors, 1, 10) })
	r.check("The log levels off (MiB)", func(context.Context) (string, error) { return r.logLevel() })
}
