package stock

import (
	"cmp"
	"context"
	_ "embed" // for clients.py
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// Prefix begins the ID of each client and device.
const Prefix = "stock-"

const (
	bridgeID     = Prefix + "bridge"
	subscriberID = Prefix + "subscriber"
	python       = "/usr/bin/python3" // the one that finds Debian's packages
)

//go:embed clients.py
var clientsScript string

// Config describes the cluster and the load. CA and Recording are absolute paths.
type Config struct {
	Binary    string // the sluice executable, for settings and exports
	Dir       string // is created if it is missing
	Nodes     []*devcluster.Node
	CA, Token string // a file and an administrator's token; empty for an open cluster without TLS
	Database  string // URL for the SQL reader; empty for the embedded store

	// Recording is a CSV file with a header. The first column is a time, which is not sent, and the others are sensors.
	// The devices share its rows. Without it, they send zeros and ones until Finish.
	Recording string
	Sleepers  int           // number of sleeping devices; default 4
	Sleep     time.Duration // between two connections of each; default 500 ms
}

// Clients are the running programs. Methods that wait do so until their context ends or a program fails.
type Clients struct {
	cfg               Config
	sbin              string            // has HAProxy and Mosquitto
	sleepers, bridged []string          // device IDs
	passwords         map[string]string // by client ID

	sleeperLink, bridgeLink, subscriberLink link

	mosquitto           *process
	devices, subscriber *process
	sql                 *sqlReader // nil without a database
	closers             []func()
	failure             func() error // of the first program that has failed
	fail                func(error)
}

// Start adds a mapping to the cluster and, if it is closed, credentials and a policy. It returns when the devices are sending.
func Start(ctx context.Context, cfg Config) (*Clients, error) {
	c := newClients(cfg)
	if err := c.start(ctx, c.install, c.createDir, c.configureCluster, c.startServers, c.startPaho); err != nil {
		return nil, err
	}
	if cfg.Database != "" {
		c.sql = &sqlReader{url: cfg.Database, devices: slices.Concat(c.sleepers, c.bridged), seen: map[instant][]float64{}}
		c.closers = append(c.closers, c.sql.follow())
	}
	return c, nil
}

func newClients(cfg Config) *Clients {
	running, fail := context.WithCancelCause(context.Background())
	return &Clients{
		cfg:       cfg,
		sleepers:  deviceIDs("sleeper", cmp.Or(cfg.Sleepers, 4)),
		bridged:   deviceIDs("bridged", 2),
		passwords: map[string]string{},
		failure:   func() error { return context.Cause(running) },
		fail:      fail,
	}
}

func (c *Clients) start(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			c.Close()
			return fmt.Errorf("start the stock clients: %w", err)
		}
	}
	return nil
}

func deviceIDs(kind string, count int) (ids []string) {
	for i := range count {
		ids = append(ids, fmt.Sprintf("%s%s-%d", Prefix, kind, i))
	}
	return ids
}

func (c *Clients) createDir(context.Context) error { return os.MkdirAll(c.cfg.Dir, 0o750) }

func (c *Clients) path(name string) string { return filepath.Join(c.cfg.Dir, name) }

func (c *Clients) write(name, text string) error {
	return os.WriteFile(c.path(name), []byte(text), 0o600)
}

func (c *Clients) startServers(context.Context) error {
	port, err := devcluster.FreePorts(2)
	if err != nil {
		return err
	}
	balancer := fmt.Sprint("127.0.0.1:", port)
	if err := c.startBalancer(balancer); err != nil {
		return err
	}
	// The bridge and the subscriber need time to empty their queues between two losses.
	pauses := map[*link]time.Duration{
		&c.sleeperLink:    300 * time.Millisecond,
		&c.bridgeLink:     8 * time.Second,
		&c.subscriberLink: 5 * time.Second,
	}
	for l, pause := range pauses {
		if err := l.listen(balancer, pause); err != nil {
			return err
		}
		c.closers = append(c.closers, l.Close)
	}
	return errors.Join(c.startMosquitto(port+1), c.configurePaho(port+1))
}

func (c *Clients) configurePaho(mosquittoPort int) error {
	text, err := json.Marshal(map[string]any{
		"ca":                 c.cfg.CA,
		"passwords":          c.passwords,
		"recording":          c.cfg.Recording,
		"sleepers":           c.sleepers,
		"sleeper_address":    c.sleeperLink.Addr(),
		"sleep_seconds":      cmp.Or(c.cfg.Sleep, 500*time.Millisecond).Seconds(),
		"bridged":            c.bridged,
		"mosquitto_address":  fmt.Sprint("127.0.0.1:", mosquittoPort),
		"subscriber":         subscriberID,
		"subscriber_address": c.subscriberLink.Addr(),
	})
	return errors.Join(err, c.write("clients.json", string(text)), c.write("clients.py", clientsScript))
}

func (c *Clients) startPaho(ctx context.Context) (err error) {
	c.subscriber, err = c.startRole(ctx, "subscriber", receivedFile)
	if err != nil {
		return err
	}
	c.devices, err = c.startRole(ctx, "devices", sentFile)
	return err
}

// startRole runs clients.py, and waits until it has created its record.
func (c *Clients) startRole(ctx context.Context, role, file string) (*process, error) {
	p, err := c.spawn(role, python, "clients.py", role)
	if err != nil {
		return nil, err
	}
	return p, c.awaitFile(ctx, file)
}

func (c *Clients) awaitFile(ctx context.Context, file string) error {
	return c.await(ctx, func() error {
		_, err := os.Stat(c.path(file))
		return err
	})
}

// await repeats an attempt until it succeeds. Its error is that of the last attempt that the context did not interrupt.
func (c *Clients) await(ctx context.Context, attempt func() error) error {
	began := time.Now()
	last := attempt()
	for last != nil && c.failure() == nil && retry.Wait(ctx, min(100*time.Millisecond+time.Since(began)/10, 3*time.Second)) {
		if err := attempt(); err == nil || ctx.Err() == nil {
			last = err
		}
	}
	return cmp.Or(c.failure(), last)
}

func (c *Clients) links() map[string]*link {
	return map[string]*link{"sleeping devices": &c.sleeperLink, "bridge": &c.bridgeLink, "subscriber": &c.subscriberLink}
}

// LosePackets makes the links lossy until Finish.
func (c *Clients) LosePackets() {
	for _, l := range c.links() {
		l.setLossy(true)
	}
}

// AwaitLosses waits until each link has lost a publish and an acknowledgement.
func (c *Clients) AwaitLosses(ctx context.Context) error {
	return c.await(ctx, func() error {
		for name, l := range c.links() {
			if up, down := l.losses(); up == 0 || down == 0 {
				return fmt.Errorf("the link of the %s has not lost a packet in each direction", name)
			}
		}
		return nil
	})
}

// Sent returns the number of readings that the devices have published.
func (c *Clients) Sent() (int, error) {
	sent, err := readRecord(c.path(sentFile))
	return sent.count(), err
}

// AwaitSent waits until the devices have published a number of readings.
func (c *Clients) AwaitSent(ctx context.Context, want int) error {
	return c.await(ctx, func() error {
		got, err := c.Sent()
		if err == nil && got < want {
			return fmt.Errorf("the devices have sent %d of %d readings", got, want)
		}
		return err
	})
}

// Finish repairs the links, stops publishing, and waits until all messages are acknowledged. The bridge may still hold some.
func (c *Clients) Finish(ctx context.Context) error {
	for _, l := range c.links() {
		l.setLossy(false)
	}
	c.devices.terminate()
	if err := c.awaitFile(ctx, finishedFile); err != nil {
		return fmt.Errorf("wait for the devices to finish: %w", err)
	}
	return nil
}

// Close kills the programs.
func (c *Clients) Close() {
	for _, closer := range slices.Backward(c.closers) {
		closer()
	}
	c.closers = nil
}
