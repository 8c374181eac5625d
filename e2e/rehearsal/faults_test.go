package rehearsal

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"syscall"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
	"github.com/sluice-iot/sluice/internal/testing/s3test"
)

// fault is an event of the rehearsal. inject also removes it, and fails if it had no effect.
type fault struct {
	name    string
	percent time.Duration // of the duration, before which it does not begin
	inject  func(context.Context) error
	excuses []string
}

// faults follow the rotation of the CA. The zone returns early enough to run for an hour.
func (r *rehearsal) faults() []fault {
	unreachable := []string{"node_down", "shards_leaderless", "node_unconnected", "client", "redelivery", "dashboard", "monitor", "backup", "log"}
	faults := []fault{
		{"Zone outage", 14, r.loseZone, unreachable},
		{"Stalling zone", 22, r.stallZone, slices.Concat(unreachable, []string{"node_unfit", "node_impaired"})},
		{"Bucket outage", 30, r.cutBucket, []string{"tier_failing", "archive_failing", "connector_failing", "dashboard", "backup", "log"}},
	}
	if r.database.url != "" {
		excuses := []string{"database_down", "database_job_failing", "tier_failing", "connector_failing", "peers_failing", "dashboard", "log"}
		faults = append(faults, fault{"Database outage", 40, r.cutDatabase, excuses})
	}
	return append(faults, fault{"Restore in isolation", 47, r.restore, nil})
}

// endure returns when the cluster, its clients and the backups have recovered from a fault.
func (r *rehearsal) endure(f fault) {
	time.Sleep(time.Until(r.fleet.routine.Start.Add(r.share(f.percent))))
	r.check(f.name, func(ctx context.Context) (string, error) {
		from := time.Now()
		err := f.inject(ctx)
		removed := time.Now()
		err = cmp.Or(err, r.await(r.fleet.online), r.fleet.reach(removed), r.backedUp(removed), r.await(r.healthy))
		quiet := time.Now()
		r.journal.explain(episode{f.name, from, quiet, f.excuses})
		nextRound := removed.Add(r.tierInterval())
		recovered, alarmErr := r.journal.awaitRecovery(from, nextRound, func() error { return r.await(r.healthy) })
		if slices.Contains(f.excuses, "tier_failing") && r.journal.saw("tier_failing", quiet) == nil {
			r.journal.explain(episode{f.name, quiet, recovered, []string{"tier_failing"}})
		}
		detail := fmt.Sprintf("lasted %.0f s; caught up, backed up and free of alarms %.0f s later", removed.Sub(from).Seconds(), recovered.Sub(removed).Seconds())
		return detail, cmp.Or(err, alarmErr)
	})
}

// backedUp waits for a complete backup that began after a time.
func (p *production) backedUp(after time.Time) error {
	return p.await(func(ctx context.Context) error {
		_, err := p.try(ctx, "backup", "list", repository, "--max-age", max(time.Since(after), time.Millisecond).String())
		return err
	})
}

// outage waits for its share of the run, and until it has been noticed.
func (r *rehearsal) outage(kind string) error {
	began := time.Now()
	time.Sleep(max(10*time.Second, r.share(4)))
	return cmp.Or(r.await(func(context.Context) error { return r.journal.saw(kind, began) }), r.acknowledges())
}

// acknowledges fails unless ingestion continues.
func (r *rehearsal) acknowledges() error {
	now := time.Now()
	return r.await(func(context.Context) error { return r.fleet.acknowledged(now) })
}

func (r *rehearsal) rotateCA(ctx context.Context) error {
	old, err := tlsfiles.Client(r.ca, "", "")
	if err != nil {
		return err
	}
	for _, step := range []string{"begin", "switch", "finish"} {
		replace := func(ctx context.Context) error {
			_, err := r.try(ctx, "cert", "authority", "replace", step)
			return err
		}
		err := replace(ctx)
		if err != nil && r.busy { // a step is refused while a node is suspected
			err = r.await(replace)
		}
		if err != nil {
			return err
		}
		r.distributeCA()
		if step == "begin" { // the agent gets the new CA over its uplink
			time.Sleep(max(10*time.Second, r.share(2)))
		}
	}
	for _, n := range r.Nodes() {
		conn, err := (&tls.Dialer{Config: old}).DialContext(ctx, "tcp", n.MQTT)
		if err == nil {
			conn.Close()
			return fmt.Errorf("%s still has a certificate of the old CA", n.ID)
		}
		if _, unknown := errors.AsType[*tls.CertificateVerificationError](err); !unknown {
			return err
		}
	}
	return nil
}

// loseZone kills the node that the edge agent and the backup command use first.
// The outage lasts until the node accepts devices. It serves HTTP earlier, while it replays its log.
func (r *rehearsal) loseZone(context.Context) error {
	n := r.Nodes()[0]
	return cmp.Or(n.Kill(), r.outage("node_down"), n.Start(), r.await(func(ctx context.Context) error {
		conn, err := r.dial(ctx, n.MQTT, faultyID)
		if err != nil {
			return err
		}
		return conn.Close()
	}))
}

// stallZone pauses a node for 3 s in every 10, so that it is neither dead nor useful. The cluster must declare it unfit.
func (r *rehearsal) stallZone(context.Context) error {
	n := r.Nodes()[2]
	stop := background(r.t, func(ctx context.Context) {
		for ctx.Err() == nil {
			r.journal.failed(ctx, "signal", n.Signal(syscall.SIGSTOP))
			retry.Wait(ctx, 3*time.Second)
			r.journal.failed(ctx, "signal", n.Signal(syscall.SIGCONT))
			retry.Wait(ctx, 7*time.Second)
		}
	})
	defer stop()
	return r.outage("node_unfit")
}

func (r *rehearsal) cutBucket(context.Context) error {
	r.bucket.Inject(s3test.Refuse("", http.StatusServiceUnavailable, "ServiceUnavailable"))
	defer r.bucket.Inject(withoutKeepAlive)
	return r.outage("tier_failing")
}

func (r *rehearsal) cutDatabase(context.Context) error {
	r.database.link.Away(true)
	defer r.database.link.Away(false)
	r.database.copy(r.t)
	return r.outage("database_down")
}

// restore requires every reading that was acknowledged before the latest backup on a spare node.
func (r *rehearsal) restore(ctx context.Context) error {
	before := time.Now().Truncate(time.Millisecond)
	if err := cmp.Or(r.fleet.reach(before), r.backedUp(time.Now().Add(time.Second))); err != nil {
		return err
	}
	spare := startCluster(r.t, &r.config, devcluster.Options{Nodes: 1, Secure: true, Standby: true, Database: r.database.copyURL, Environ: r.nodeEnviron()})
	defer func() {
		must(r.t, spare.Nodes()[0].Terminate())
		r.write("spare.log", readFile(r.t, spare.path("n0.log")))
	}()
	// In production, the spare node has a machine of its own.
	must(r.t, syscall.Setpriority(syscall.PRIO_PGRP, spare.Nodes()[0].PID, 10))
	spare.environ = r.environ
	spare.ca = r.write("both.pem", readFile(r.t, spare.ca)+readFile(r.t, r.ca))
	if _, err := spare.try(ctx, "backup", "restore", repository, "--isolated", "--replicas", "1", "--secret-file", r.path("authority/secret")); err != nil {
		return err
	}
	c := newCensus(&r.fleet.routine)
	if err := c.addExport(ctx, spare.api, before); err != nil {
		return err
	}
	_, err := c.complete(before, false)
	return err
}
