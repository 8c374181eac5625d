package pgtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
)

// Standby makes a streaming replica of the server, which ends with the test. With
// synchronous_standby_names = 'standby' a commit waits for it from now on.
func (s *Server) Standby(tb testing.TB, synchronous bool) *Server {
	tb.Helper()
	r, err := s.standby()
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := r.Close(); err != nil {
			tb.Error(err)
		}
	})
	if synchronous {
		s.Exec(tb, s.URL("postgres"), "alter system set synchronous_standby_names = 'standby'", "select pg_reload_conf()")
	}
	if err := s.streams(synchronous); err != nil {
		tb.Fatal(err)
	}
	return r
}

func (s *Server) standby() (*Server, error) {
	dir, err := os.MkdirTemp("", "pgtest-")
	if err != nil {
		return nil, fmt.Errorf("make the standby's directory: %w", err)
	}
	r := &Server{bin: s.bin, dir: dir}
	if err := r.follow(s); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	if err := r.Restart(); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// follow copies the data of a primary and points the copy at it.
func (s *Server) follow(primary *Server) error {
	if os.Geteuid() == 0 {
		if err := s.giveAway(); err != nil {
			return err
		}
	}
	var err error
	if s.port, err = freePort(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	cmd := s.command(ctx, "pg_basebackup", "--pgdata", s.data(), "--write-recovery-conf", "--checkpoint", "fast", "--no-sync",
		"--dbname", strings.Replace(primary.URL("postgres"), "?", "?application_name=standby&", 1))
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("pg_basebackup: %w: %s", err, bytes.TrimSpace(out))
	}
	f, err := os.OpenFile(filepath.Join(s.data(), "postgresql.auto.conf"), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return fmt.Errorf("configure the standby: %w", err)
	}
	_, err = f.WriteString("port = " + strconv.Itoa(s.port) + "\nsynchronous_standby_names = ''\n")
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("configure the standby: %w", err)
	}
	return nil
}

// streams waits until a standby gets what is written.
func (s *Server) streams(synchronous bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	c, err := pgx.Connect(ctx, s.URL("postgres"))
	if err != nil {
		return fmt.Errorf("look for the standby: %w", err)
	}
	defer func() { _ = c.Close(ctx) }()
	for {
		var there bool
		if err := c.QueryRow(ctx, "select exists (select from pg_stat_replication where state = 'streaming' and (sync_state = 'sync' or not $1))", synchronous).Scan(&there); err != nil {
			return fmt.Errorf("look for the standby: %w", err)
		}
		if there {
			return nil
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// Promote makes a primary of a standby.
func (s *Server) Promote(tb testing.TB) {
	tb.Helper()
	s.Exec(tb, s.URL("postgres"), "select pg_promote()")
}
