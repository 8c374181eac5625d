package compare

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/bench"
)

// Config of a comparison; its fields are the flags of sluice bench compare.
type Config struct {
	Systems  []string      `default:"sluice,mosquitto,nats,nats-fsync" enum:"sluice,mosquitto,nats,nats-fsync,floor" help:"Systems to start; nats-fsync syncs before acknowledging, and floor is a baseline that only replicates and syncs."`
	Loads    []string      `default:"idle,500,2000,10000,50x16,3000x1,4000,2000-after" help:"Loads: idle; messages/s; connections x window; 4000 in flight; 2000-after full load; p2p, fan-out, fan-in, or all patterns."`
	Duration time.Duration `default:"8s" help:"Duration of each load."`
	Rounds   int           `default:"3" help:"Number of runs per system; results are medians."`
	Rival    string        `placeholder:"NAME" help:"Baseline system for ratios; default: nats, or the last system."`
	ZoneRTT  time.Duration `name:"zone-rtt" default:"0s" help:"Round-trip time that relays add between the nodes of Sluice and of nats-server, such as 1ms."`
	TLS      bool          `help:"Connect the clients over TLS; only with --systems sluice."`
	bench.Setup
	Profiles string `type:"existingdir" placeholder:"DIR" help:"Write a CPU profile of each Sluice node under each load; adds slight overhead."`

	Binaries   []string `name:"binary" sep:"none" placeholder:"[NAME=]PATH" help:"Additional sluice executable to measure; may be repeated."`
	Mosquitto  string   `default:"mosquitto" placeholder:"PATH" help:"Executable; a bare name is looked up next to sluice, on PATH and in /usr/sbin."`
	NATSServer string   `name:"nats-server" default:"nats-server" placeholder:"PATH" help:"Likewise."`
	Floor      string   `default:"floor" placeholder:"PATH" help:"Likewise."`

	Targets      []string          `name:"target" sep:"none" placeholder:"NAME=HOST:PORT,..." help:"A running broker, such as EMQX, with its node addresses; may be repeated."`
	Username     map[string]string `mapsep:"none" placeholder:"NAME=USER" help:"User name for a target."`
	PasswordFile map[string]string `mapsep:"none" placeholder:"NAME=FILE" help:"File containing that user's password."`
	AckMeans     map[string]string `mapsep:"none" placeholder:"NAME=TEXT" help:"Description of a target's acknowledgement guarantee, for the report."`
	PIDs         map[string]string `name:"pids" mapsep:"none" placeholder:"NAME=PID,..." help:"Local process ids of a target, for measuring its CPU and memory."`
}

// plan is a configuration that has been checked.
type plan struct {
	systems []*system
	loads   []load
	rival   string
}

// plan returns every problem at once, before anything is started.
func (c *Config) plan() (p plan, err error) {
	var errs []error
	if c.Duration < time.Second || c.Duration > 10*time.Minute || c.Rounds < 1 || c.Rounds > 100 || c.Shards < 1 || c.Shards > 256 {
		errs = append(errs, fmt.Errorf("%d rounds of %v, %d shards: use 1 to 100, 1s to 10m, and 1 to 256", c.Rounds, c.Duration, c.Shards))
	}
	p.loads, err = loadsNamed(c.Loads)
	errs = append(errs, err, c.strayNames(), c.checkZoneRTT(), c.checkTLS(p.loads))
	var names []string
	add := func(s *system, err error) {
		switch {
		case err != nil:
			errs = append(errs, err)
		case slices.Contains(names, s.Name):
			errs = append(errs, fmt.Errorf("duplicate system name %q", s.Name))
		default:
			p.systems, names = append(p.systems, s), append(names, s.Name)
		}
	}
	if slices.Contains(c.Systems, "sluice") {
		add(c.sluice("sluice=" + c.Binary))
	}
	for _, b := range c.Binaries {
		add(c.sluice(b))
	}
	if slices.Contains(c.Systems, "mosquitto") {
		add(mosquitto(c.Mosquitto))
	}
	for _, name := range []string{"nats", "nats-fsync"} {
		if slices.Contains(c.Systems, name) {
			add(nats(name, c.NATSServer, name == "nats-fsync", c.ZoneRTT))
		}
	}
	if slices.Contains(c.Systems, "floor") {
		add(floorSystem(c.Floor))
	}
	for _, t := range c.Targets {
		add(c.target(t))
	}
	if err := errors.Join(errs...); err != nil {
		return p, err
	}
	p.rival, err = rivalAmong(names, c.Rival)
	return p, err
}

func (c *Config) checkTLS(loads []load) error {
	others := len(c.Targets) > 0 || slices.ContainsFunc(c.Systems, func(name string) bool { return name != "sluice" })
	subscribers := slices.ContainsFunc(loads, func(l load) bool { return l.pattern != nil })
	if c.TLS && (others || subscribers || c.ZoneRTT > 0) {
		return errors.New("--tls needs --systems sluice, without --target, --zone-rtt or loads with subscribers")
	}
	return nil
}

func rivalAmong(names []string, wanted string) (string, error) {
	switch {
	case len(names) == 0:
		return "", errors.New("nothing to measure: specify a system or a target")
	case slices.Contains(names, wanted):
		return wanted, nil
	case wanted != "":
		return "", fmt.Errorf("--rival %s is not measured: use one of %s", wanted, strings.Join(names, ", "))
	case slices.Contains(names, "nats"):
		return "nats", nil
	}
	return names[len(names)-1], nil
}

// strayNames finds settings of targets that there are not.
func (c *Config) strayNames() (err error) {
	for flag, of := range map[string]map[string]string{"username": c.Username, "password-file": c.PasswordFile, "ack-means": c.AckMeans, "pids": c.PIDs} {
		for name := range of {
			if !slices.ContainsFunc(c.Targets, func(t string) bool { return strings.HasPrefix(t, name+"=") }) {
				err = errors.Join(err, fmt.Errorf("--%s refers to %q, which is not a --target", flag, name))
			}
		}
	}
	return err
}

// target reads NAME=HOST:PORT,... and the other flags for that name.
func (c *Config) target(spec string) (*system, error) {
	name, list, _ := strings.Cut(spec, "=")
	s := &server{addrs: strings.Split(list, ","), login: bench.Login{Username: c.Username[name]}}
	for _, addr := range s.addrs {
		if host, port, err := net.SplitHostPort(addr); err != nil || name == "" || host == "" || port == "" {
			return nil, fmt.Errorf("--target %s: use NAME=HOST:PORT, with commas between several addresses", spec)
		}
	}
	if file, ok := c.PasswordFile[name]; ok {
		if s.login.Username == "" {
			return nil, fmt.Errorf("target %s has a password and no user: add --username %s=USER", name, name)
		}
		b, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("read password of %s: %w", name, err)
		}
		s.login.Password = strings.TrimRight(string(b), "\r\n")
	}
	for text := range strings.FieldsFuncSeq(c.PIDs[name], func(r rune) bool { return r == ',' || r == ' ' }) {
		pid, err := strconv.Atoi(text)
		if err == nil {
			_, err = bench.CPUOf(pid)
		}
		if err != nil || pid < 1 {
			return nil, fmt.Errorf("--pids of %s: %q is not a local process", name, text)
		}
		s.pids = append(s.pids, pid)
	}
	return target(name, c.AckMeans[name], s), nil
}

// findProgram looks for a bare name beside this executable, where make bench-rivals puts it, on PATH and in /usr/sbin.
func findProgram(name, howToGet string) (string, error) {
	places := []string{name}
	if self, err := os.Executable(); err == nil && filepath.Base(name) == name {
		places = []string{filepath.Join(filepath.Dir(self), name), name, filepath.Join("/usr/sbin", name)}
	}
	for _, place := range places {
		if path, err := exec.LookPath(place); err == nil {
			return filepath.Abs(path)
		}
	}
	return "", fmt.Errorf("program %s not found: %s", name, howToGet)
}
