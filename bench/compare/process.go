package compare

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	startMax = 90 * time.Second // until a rival lets clients in, on a busy machine
	poll     = 250 * time.Millisecond
)

// startProcesses runs "program -c config" for every config, with its log beside that, and waits until s lets clients in.
func startProcesses(ctx context.Context, s *server, program string, configs ...string) (*server, error) {
	alive, kill := context.WithCancelCause(ctx)
	var reaped sync.WaitGroup
	s.stop = func() error { kill(nil); reaped.Wait(); return nil } // their data is of no further use
	for _, config := range configs {
		log, err := os.Create(strings.TrimSuffix(config, ".conf") + ".log")
		if err != nil {
			return nil, errors.Join(err, s.stop())
		}
		cmd := exec.CommandContext(alive, program, "-c", config)
		cmd.Stdout, cmd.Stderr = log, log
		err = cmd.Start()
		_ = log.Close() // the child has its own descriptor
		if err != nil {
			return nil, errors.Join(fmt.Errorf("start %s: %w", program, err), s.stop())
		}
		s.pids = append(s.pids, cmd.Process.Pid)
		reaped.Go(func() {
			err := cmd.Wait()
			kill(errors.Join(fmt.Errorf("%s exited: %s", filepath.Base(program), lastLine(log.Name())), err))
		})
	}
	for end := time.Now().Add(startMax); ; retry.Wait(alive, poll) {
		err := s.greet(alive)
		if err == nil {
			return s, nil
		}
		if cause := context.Cause(alive); cause != nil {
			return nil, errors.Join(cause, s.stop())
		}
		if time.Now().After(end) {
			return nil, errors.Join(fmt.Errorf("no client could connect within %v: %w", startMax, err), s.stop())
		}
	}
}

func lastLine(path string) string {
	b, _ := os.ReadFile(path) // an empty line says as much
	text := strings.TrimSpace(string(b))
	return text[strings.LastIndexByte(text, '\n')+1:]
}

// versionOf is the first line that a program prints when it is asked so.
func versionOf(program, arg string) string {
	ctx, cancel := context.WithTimeout(context.Background(), startMax)
	defer cancel()
	b, _ := exec.CommandContext(ctx, program, arg).Output() // mosquitto -h exits with 3
	line, _, _ := strings.Cut(string(b), "\n")
	return strings.NewReplacer(" version ", " ", ": v", " ").Replace(line)
}

func loopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }
