package writes

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/fieldbus"
)

const topicPrefix = "$aws/commands/things/"

// Subscriber keeps subscriptions in the cluster.
type Subscriber interface {
	Add(filter string)
	Remove(filter string)
}

// Service is an edge.Service. It takes all commands of the devices that have a writable sensor.
type Service struct {
	logger     *slog.Logger
	ctx        context.Context
	intake     edge.Intake
	subscriber Subscriber
	journal    journal
	running    sync.WaitGroup

	mu       sync.Mutex
	link     edge.Link                      // nil while disconnected
	devices  map[string][]fieldbus.Writable // by ID
	latest   map[string]chan struct{}       // by device; closed when its last command has finished
	verdicts map[string]chan bool           // by execution
}

// Start reports the commands that a crash has interrupted. The service works until ctx ends.
func Start(ctx context.Context, logger *slog.Logger, dir string, intake edge.Intake, subscriber Subscriber) *Service {
	s := &Service{
		logger: logger, ctx: ctx, intake: intake, subscriber: subscriber, journal: journal{path: filepath.Join(dir, "writes.json")},
		latest: map[string]chan struct{}{}, verdicts: map[string]chan bool{},
	}
	if err := s.journal.load(); err != nil {
		logger.Error("cannot read the record of earlier writes: interrupted commands will time out", "path", s.journal.path, "err", err)
	}
	for _, r := range slices.Clone(s.journal.records) {
		if !r.Reported {
			s.running.Go(func() { s.conclude(r) })
		}
	}
	return s
}

// Wait returns when all commands have finished. Call it after the last Receive.
func (s *Service) Wait() { s.running.Wait() }

// Configure replaces the writable sensors.
func (s *Service) Configure(list []fieldbus.Writable) {
	devices := map[string][]fieldbus.Writable{}
	for _, w := range list {
		devices[w.Device] = append(devices[w.Device], w)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	filter := func(device string) string { return topicPrefix + device + "/executions/+/request/#" }
	for device := range devices {
		if s.devices[device] == nil {
			s.subscriber.Add(filter(device))
		}
	}
	for device := range s.devices {
		if devices[device] == nil {
			s.subscriber.Remove(filter(device))
		}
	}
	s.devices = devices
}

// Serve implements edge.Service.
func (s *Service) Serve(ctx context.Context, link edge.Link) error {
	s.setLink(link)
	<-ctx.Done()
	s.setLink(nil)
	return nil
}

func (s *Service) setLink(link edge.Link) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.link = link
}

// Receive implements edge.Service. The commands of a device run in order; the cluster's window bounds those that wait.
func (s *Service) Receive(m *edge.Packet, ack func()) bool {
	rest, ok := strings.CutPrefix(m.Topic, topicPrefix)
	levels := strings.SplitN(rest, "/", 4) // DEVICE/executions/ID/...
	if !ok || len(levels) < 4 {
		return false
	}
	device, execution := levels[0], topicPrefix+strings.Join(levels[:3], "/")
	s.mu.Lock()
	defer s.mu.Unlock()
	if verdict := s.verdicts[execution]; verdict != nil && (levels[3] == "response/accepted/json" || levels[3] == "response/rejected/json") {
		delete(s.verdicts, execution)
		verdict <- levels[3] == "response/accepted/json"
	}
	if s.devices[device] == nil || !strings.HasPrefix(levels[3], "request") {
		return false
	}
	c := command{device, execution, m.Payload, time.Now().Add(time.Duration(m.ExpirySeconds) * time.Second)}
	previous, finished := s.latest[device], make(chan struct{})
	s.latest[device] = finished
	s.running.Go(func() {
		defer close(finished)
		if previous != nil {
			<-previous
		}
		if s.ctx.Err() == nil {
			s.execute(&c)
			ack()
		}
	})
	return true
}
