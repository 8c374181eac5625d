package fleetfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// Kind is how the devices of a group reach the cluster.
type Kind string

// The kinds of groups.
const (
	Gateway   Kind = "gateway"   // through gateways that send arrays
	Connected Kind = "connected" // each over a connection that stays open
	Sleeping  Kind = "sleeping"  // each over a new connection for every message
)

// Habit is something that a client does besides publishing.
type Habit string

// The habits.
const (
	Durable  Habit = "durable"  // keeps its session
	Will     Habit = "will"     // sets a will
	Commands Habit = "commands" // subscribes to cmnd/ID/# on every connection
	Retain   Habit = "retain"   // sets the retain flag
)

// Login is the kind of credential that each client has.
type Login string

// The kinds of credentials.
const (
	Token       Login = "token"
	Password    Login = "password"
	Certificate Login = "certificate"
)

// Fleet is a valid file, with defaults applied.
type Fleet struct {
	Name        string  `yaml:"name" json:"name"` // begins all IDs
	Devices     int     `yaml:"devices" json:"devices"`
	TLS         bool    `yaml:"tls" json:"tls"`
	Login       Login   `yaml:"login" json:"login"`
	Subscribers int     `yaml:"subscribers" json:"subscribers"` // applications that each receive all telemetry
	Groups      []Group `yaml:"groups" json:"groups"`
}

// Group is a part of the fleet whose devices behave alike.
type Group struct {
	Kind       Kind          `yaml:"kind" json:"kind"`
	Share      string        `yaml:"share" json:"share"`
	Interval   time.Duration `yaml:"interval" json:"interval_ns"`
	Sensors    int           `yaml:"sensors" json:"sensors"`
	Habits     []Habit       `yaml:"habits" json:"habits,omitempty"`
	PerGateway int           `yaml:"devices_per_gateway" json:"devices_per_connection"` // 1 without gateways

	RoundTrip      time.Duration `yaml:"round_trip" json:"round_trip_ns,omitempty"`
	Bandwidth      string        `yaml:"bandwidth" json:"bandwidth,omitempty"`                // of each client, in each direction
	HandshakeDelay time.Duration `yaml:"handshake_delay" json:"handshake_delay_ns,omitempty"` // for which a client computes
	BytesPerSecond float64       `yaml:"-" json:"bytes_per_second,omitempty"`                 // 0 is unlimited

	First   int `yaml:"-" json:"first_device"` // devices are numbered across groups
	Devices int `yaml:"-" json:"devices"`
}

// Has reports whether the clients of the group have a habit.
func (g *Group) Has(h Habit) bool { return slices.Contains(g.Habits, h) }

// Clients returns the number of MQTT clients.
func (g *Group) Clients() int { return (g.Devices + g.PerGateway - 1) / g.PerGateway }

// Rate returns the messages per second.
func (g *Group) Rate() float64 { return float64(g.Devices) / g.Interval.Seconds() }

// Batch returns the most messages in one publish.
func (g *Group) Batch() int { return min(g.PerGateway, batchMax) }

const (
	devicesMax     = 100_000_000 // IDs have eight digits
	batchMax       = 100
	sensorsMax     = 100 // a batch then has 250 KB, half of the default limit
	subscribersMax = 100
	intervalMin    = 10 * time.Millisecond
	intervalMax    = 24 * time.Hour

	roundTripMax      = time.Minute
	handshakeDelayMax = 10 * time.Minute
	bandwidthMin      = 100 // bytes per second
)

// validName has no hyphen, so that the IDs of one fleet never begin with the prefix of another.
var validName = regexp.MustCompile(`^[a-z][a-z0-9]{0,19}$`)

// Read reads and validates a file.
func Read(path string) (*Fleet, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read fleet file: %w", err)
	}
	f, err := Parse(text)
	if err != nil {
		return nil, fmt.Errorf("fleet file %s: %w", path, err)
	}
	return f, nil
}

// Parse reports all invalid values at once.
func Parse(text []byte) (*Fleet, error) {
	f := &Fleet{Name: "load", Login: Token}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	if err := decoder.Decode(f); err != nil && err != io.EOF {
		return nil, err
	}
	var p problems
	p.check(decoder.Decode(new(any)) == io.EOF, "the file has several documents: use one")
	p.check(validName.MatchString(f.Name), "name is %q: use up to 20 lower-case letters and digits, starting with a letter", f.Name)
	p.check(f.Devices >= 1 && f.Devices <= devicesMax, "devices is %d: use 1 to %d", f.Devices, devicesMax)
	p.check(slices.Contains([]Login{Token, Password, Certificate}, f.Login), "login is %q: use token, password or certificate", f.Login)
	p.check(f.TLS || f.Login != Certificate, "login: certificate requires tls: true")
	p.check(f.Subscribers >= 0 && f.Subscribers <= subscribersMax, "subscribers is %d: use 0 to %d", f.Subscribers, subscribersMax)
	for i := range f.Groups {
		for _, err := range f.Groups[i].complete() {
			p = append(p, fmt.Errorf("group %d: %w", i+1, err))
		}
	}
	if p = append(p, f.divide()...); len(p) > 0 {
		return nil, errors.Join(p...)
	}
	return f, nil
}

type problems []error

func (p *problems) check(ok bool, format string, args ...any) {
	if !ok {
		*p = append(*p, fmt.Errorf(format, args...))
	}
}

// complete applies the defaults of a group and validates it.
func (g *Group) complete() (p problems) {
	g.Share = cmp.Or(g.Share, "100%")
	g.Sensors = cmp.Or(g.Sensors, 4)
	if g.Kind == Gateway {
		g.PerGateway = cmp.Or(g.PerGateway, batchMax)
		p.check(g.PerGateway >= 1 && g.PerGateway <= devicesMax, "devices_per_gateway is %d: use 1 to %d", g.PerGateway, devicesMax)
		p.check(!g.Has(Retain), "the habit retain does not apply to gateways")
	} else {
		p.check(g.Kind == Connected || g.Kind == Sleeping, "kind is %q: use gateway, connected or sleeping", g.Kind)
		p.check(g.PerGateway == 0, "devices_per_gateway requires kind: gateway")
		g.PerGateway = 1
	}
	p.check(g.Interval >= intervalMin && g.Interval <= intervalMax, "interval is %v: use 10ms to 24h", g.Interval)
	p.check(g.Sensors >= 1 && g.Sensors <= sensorsMax, "sensors is %d: use 1 to %d", g.Sensors, sensorsMax)
	for _, h := range g.Habits {
		p.check(slices.Contains([]Habit{Durable, Will, Commands, Retain}, h), "unknown habit %q: use durable, will, commands or retain", h)
	}
	p.check(g.RoundTrip >= 0 && g.RoundTrip <= roundTripMax, "round_trip is %v: use 0s to 1m", g.RoundTrip)
	p.check(g.HandshakeDelay >= 0 && g.HandshakeDelay <= handshakeDelayMax, "handshake_delay is %v: use 0s to 10m", g.HandshakeDelay)
	if g.Bandwidth != "" {
		g.BytesPerSecond = parseBandwidth(g.Bandwidth)
		p.check(g.BytesPerSecond >= bandwidthMin, "bandwidth is %q: use 100B/s or more, in B/s, kB/s, MB/s, kbit/s or Mbit/s", g.Bandwidth)
	}
	return p
}

var (
	bandwidthForm  = regexp.MustCompile(`^([0-9]{1,9}(?:\.[0-9]+)?) ?([a-zA-Z]+)/s$`)
	bandwidthUnits = map[string]float64{"B": 1, "kB": 1e3, "MB": 1e6, "kbit": 1e3 / 8, "Mbit": 1e6 / 8}
)

// parseBandwidth returns bytes per second, or 0 for an invalid text.
func parseBandwidth(text string) float64 {
	parts := bandwidthForm.FindStringSubmatch(text)
	if parts == nil {
		return 0
	}
	number, _ := strconv.ParseFloat(parts[1], 64) // the pattern has matched
	return number * bandwidthUnits[parts[2]]
}

// divide assigns the devices to the groups.
func (f *Fleet) divide() (p problems) {
	total := 0.0
	next := 0
	for i := range f.Groups {
		g := &f.Groups[i]
		number, isPercent := strings.CutSuffix(g.Share, "%")
		percent, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
		if valid := isPercent && err == nil && percent > 0 && percent <= 100; !valid {
			return append(p, fmt.Errorf("group %d: share is %q: use a percentage such as 25%%", i+1, g.Share))
		}
		total += percent
		g.First = next
		next = int(math.Round(total / 100 * float64(f.Devices)))
		g.Devices = next - g.First
		p.check(g.Devices > 0 || f.Devices < 1, "group %d: %s of %d devices is less than one", i+1, g.Share, f.Devices)
	}
	p.check(math.Abs(total-100) < 1e-7, "the shares of the groups add up to %g%%: use 100%%", total)
	return p
}
