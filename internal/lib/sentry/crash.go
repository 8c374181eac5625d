package sentry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"time"
)

// The files: a line with the version of the process, then what the runtime has written, if anything.
const (
	crashFile  = "crash"        // of the process that runs, or ran last
	unsentFile = "crash.unsent" // the latest crash that the server has not taken

	crashBytesMax = 64 << 10 // are read: the goroutine that has crashed comes first
)

// WatchCrashes reports the crash of the process before this one, if there was one, and lets the runtime write that of this one
// into dir. It waits for the server, requestMax at most, because this process may be about to crash in the same way. It is
// called before Run.
func (r *Reporter) WatchCrashes(ctx context.Context, dir string) error {
	name := filepath.Join(dir, crashFile)
	r.unsent = filepath.Join(dir, unsentFile)
	if _, report, _, err := readCrash(name); err != nil {
		return err
	} else if report != "" {
		if err := os.Rename(name, r.unsent); err != nil {
			return fmt.Errorf("save the last crash report: %w", err)
		}
	}
	r.sendCrash(ctx)
	// For appending, so that a second process, which the lock of the directory is about to stop, leaves the file usable.
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("open crash file: %w", err)
	}
	_, err = f.WriteString(r.cfg.Version + "\n")
	if err = errors.Join(err, debug.SetCrashOutput(f, debug.CrashOptions{}), f.Close()); err != nil {
		return fmt.Errorf("prepare crash file: %w", err)
	}
	return nil
}

// readCrash reads one of the files. A missing one has no report.
func readCrash(name string) (version, report string, at time.Time, err error) {
	f, err := os.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return "", "", at, nil
	} else if err != nil {
		return "", "", at, fmt.Errorf("read the last crash report: %w", err)
	}
	defer func() { _ = f.Close() }() // only read
	text, err := io.ReadAll(io.LimitReader(f, crashBytesMax))
	info, statErr := f.Stat()
	if err = errors.Join(err, statErr); err != nil {
		return "", "", at, fmt.Errorf("read the last crash report: %w", err)
	}
	version, report, _ = strings.Cut(string(text), "\n")
	return version, strings.TrimSpace(report), info.ModTime(), nil
}

// sendCrash tries to report the crash that waits.
func (r *Reporter) sendCrash(ctx context.Context) {
	version, report, at, err := readCrash(r.unsent)
	if err == nil && report != "" {
		if !r.send(ctx, r.crashEvent(report, version, at)) {
			return
		}
		r.logger.Info("crash report sent", "at", at)
		err = os.Remove(r.unsent)
	}
	if err != nil {
		r.logger.Warn("cannot remove crash file", "err", err)
	}
	r.unsent = ""
}
