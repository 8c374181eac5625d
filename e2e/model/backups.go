package model

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// backupKey encrypts the temporary repository: 32 bytes in hexadecimal.
var backupKey = strings.Repeat("5a", 32)

// backup is one that can be restored.
type backup struct {
	*checkpoint
	id       string
	shards   int
	upgraded bool
}

// backupLine is the output of backup create --json.
type backupLine struct {
	ID    string   `json:"id"`
	Lacks []string `json:"lacks"`
}

func (r *run) repository() string { return filepath.Join(r.cfg.Dir, "backups") }

// createBackup makes an incremental backup, or with argument 1 a full one. While a series runs, it waits for one of those.
func (r *run) createBackup(ctx context.Context, full int) error {
	args := []string{"backup", "create", r.repository(), "--json", "--full=" + strconv.FormatBool(full == 1)}
	var line backupLine
	create := func(ctx context.Context) error {
		out, err := r.sluice(ctx, args...)
		if err != nil {
			return err
		}
		return json.Unmarshal(out, &line)
	}
	c, err := r.model.checkpoint(func() error {
		if r.series != nil {
			before, _ := r.series.latest()
			create = func(context.Context) error {
				var count int
				if count, line = r.series.latest(); count < before+2 { // the next one may have begun before the checkpoint
					return errors.New("the series makes no backup, see series.log")
				}
				return nil
			}
		}
		return r.retry(ctx, func(ctx context.Context) error {
			line = backupLine{}
			if err := create(ctx); err != nil || len(line.Lacks) == 0 {
				return err
			}
			return fmt.Errorf("backup %s is incomplete: %q", line.ID, line.Lacks)
		})
	})
	r.backups = append(r.backups, backup{c, line.ID, r.shards, r.upgraded})
	return err
}

// series is a running backup create --every.
type series struct {
	cmd  *exec.Cmd
	done chan struct{} // closed at the end of its output

	mu    sync.Mutex
	count int
	last  backupLine
}

func (s *series) latest() (count int, last backupLine) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.count, s.last
}

// startSeries starts a backup every second, until the next crash of all nodes.
func (r *run) startSeries(ctx context.Context, _ int) error {
	log, err := r.openLog("series")
	if err != nil {
		return err
	}
	defer log.Close()
	s := &series{cmd: r.command(ctx, "backup", "create", r.repository(), "--json", "--every", "1s"), done: make(chan struct{})}
	s.cmd.Stderr = log
	out, err := s.cmd.StdoutPipe()
	if err == nil {
		err = s.cmd.Start()
	}
	if err != nil {
		return fmt.Errorf("start the series: %w", err)
	}
	go func() {
		defer close(s.done)
		for lines := json.NewDecoder(out); ; {
			var line backupLine
			if lines.Decode(&line) != nil {
				return
			}
			s.mu.Lock()
			s.count, s.last = s.count+1, line
			s.mu.Unlock()
		}
	}()
	r.series = s
	return r.createBackup(ctx, 0)
}

func (r *run) stopSeries() {
	if s := r.series; s != nil {
		_ = s.cmd.Process.Kill() // it may have exited
		<-s.done
		_ = s.cmd.Wait() // reports the kill
		r.series = nil
	}
}

// restore destroys all nodes and restores a backup into empty ones: the latest, or with argument 1 the one before.
func (r *run) restore(ctx context.Context, age int) error {
	if err := r.runAhead(ctx); err != nil {
		return err
	}
	return r.restoreNow(ctx, age)
}

func (r *run) restoreNow(ctx context.Context, age int) error {
	if err := errors.Join(r.crash(), wipe(r.members()...)); err != nil {
		return err
	}
	b := r.backups[len(r.backups)-1-age]
	if _, err := r.rewind(ctx, b.checkpoint); err != nil {
		return err
	}
	r.shards, r.upgraded = b.shards, b.upgraded
	if r.snapshot != nil {
		r.snapshot.restored = true
	}
	if _, err := r.sluice(ctx, "backup", "verify", r.repository(), "--backup", b.id, "--config", r.configFile(r.cluster.Nodes()[0])); err != nil {
		return err
	}
	if err := r.startEmpty(ctx); err != nil {
		return err
	}
	args := []string{"backup", "restore", r.repository(), "--backup", b.id, "--replicas", strconv.Itoa(r.plan.Nodes)}
	args = append(args, "--no-repeat") // the model returns to the state of the backup
	_, err := r.sluice(ctx, args...)
	if err != nil && strings.Contains(err.Error(), "--database-behind") {
		_, err = r.sluice(ctx, append(args, "--database-behind")...) // the model still requires an alarm for any loss
	}
	if err != nil {
		return err
	}
	r.keepsHold = true
	defer func() { r.keepsHold = false }()
	if err := r.waitStable(ctx); err != nil {
		return err
	}
	if err := r.callAttended(ctx, r.checkRestoredHold); err != nil {
		return err
	}
	return r.callAttended(ctx, resumeOutside)
}

// startEmpty starts the original nodes without data, and waits until each knows all.
func (r *run) startEmpty(ctx context.Context) error {
	r.setMembers(r.cluster.Nodes()[:r.plan.Nodes])
	r.configured = r.migrated()
	if err := errors.Join(wipe(r.members()...), r.up(r.members()...)); err != nil {
		return err
	}
	for range r.plan.Nodes {
		err := r.waitStatus(ctx, func(_ context.Context, st *v1.Status) error {
			if len(st.Nodes) < r.plan.Nodes {
				return fmt.Errorf("%s knows %d nodes", st.Node, len(st.Nodes))
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// loseRegion makes a backup, loses the nodes and the database, and restores onto the copy of the database.
func (r *run) loseRegion(ctx context.Context, _ int) error {
	if r.unchecked { // a log that has not met its database since a rollback cannot know of the rows that are about to be lost
		if err := r.waitFlushed(ctx); err != nil {
			return err
		}
	}
	if err := r.createBackup(ctx, 0); err != nil {
		return err
	}
	if err := r.crash(); err != nil {
		return err
	}
	r.logsTruncated = true
	if err := r.failOver(ctx, 0); err != nil {
		return err
	}
	return r.restoreNow(ctx, 0)
}
