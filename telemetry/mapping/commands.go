package mapping

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/goccy/go-yaml/ast"

	"github.com/sluice-iot/sluice/telemetry"
)

// commandsMax bounds the commands of one mapping. Every node looks at each when a device gets a command.
const commandsMax = 64

// commandName is the rule of package internal/features/commands/state.
var commandName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

// command says how firmware with its own topics receives the commands of a name.
type command struct {
	name    string
	line    int
	topic   pattern // its placeholders, joined by slashes, are the name of the device
	gateway string
	payload *template
}

// CommandRoute is the way of a named command to one device.
type CommandRoute struct {
	Name  string
	Topic string
	// DeviceLevels has a bit for each level of Topic that names the device.
	DeviceLevels uint32
	// Gateway is the will topic of a client that may receive the command through a wildcard; "" allows none.
	Gateway string

	payload *template
}

// Payload returns the message for the JSON values of a command.
func (r *CommandRoute) Payload(values []byte) ([]byte, error) { return r.payload.render(values) }

func (p *reader) commands(n ast.Node) (out []*command) {
	items := p.list(n)
	if len(items) > commandsMax {
		p.wrong(n, "found %d commands, the limit is %d", len(items), commandsMax)
		return nil
	}
	for _, item := range items {
		c := p.command(item)
		if slices.ContainsFunc(out, func(other *command) bool { return other.name == c.name && other.topic.text == c.topic.text }) {
			p.wrong(item, "the command %s on %s appears twice", c.name, c.topic.text)
		}
		out = append(out, c)
	}
	return out
}

func (p *reader) command(n ast.Node) *command {
	c := &command{line: line(n)}
	before := len(p.errs)
	payloads := 0
	payload := func(parse func(string) (*template, error)) func(ast.Node) {
		return func(n ast.Node) {
			var err error
			payloads++
			if c.payload, err = parse(p.text(n)); err != nil {
				p.wrong(n, "%w", err)
			}
		}
	}
	p.keys(n, "command: ", map[string]func(ast.Node){
		"name":    func(n ast.Node) { c.name = p.text(n) },
		"topic":   func(n ast.Node) { c.topic = p.commandTopic(n) },
		"gateway": func(n ast.Node) { c.gateway = p.text(n) },
		"text":    payload(parseTextTemplate),
		"json":    payload(parseJSONTemplate),
	})
	switch {
	case len(p.errs) > before:
	case !commandName.MatchString(c.name):
		p.wrong(n, "a command needs a name of 1 to 64 characters from A-Z a-z 0-9 _ -")
	case c.topic.text == "":
		p.wrong(n, "the command %s needs a topic", c.name)
	case payloads != 1:
		p.wrong(n, "the command %s needs either text or json", c.name)
	case strings.ContainsAny(c.gateway, "+#{"):
		p.wrong(n, "gateway must be the exact topic of the gateway's last will")
	}
	return c
}

func (p *reader) commandTopic(n ast.Node) pattern {
	topic, err := parsePattern(p.text(n))
	switch {
	case err != nil:
		p.wrong(n, "%w", err)
	case strings.ContainsAny(topic.text, "+#") || !isPrintable(topic.text):
		p.wrong(n, "the topic of a command cannot have wildcards or control characters")
	case topic.placeholders() == 0:
		p.wrong(n, "topic %s must contain {device}", topic.text)
	case topic.placeholders() == 1 && !strings.Contains(topic.text, "{"+partDevice+"}"):
		p.wrong(n, "topic %s: the only placeholder must be {device}, because values cannot be part of a topic", topic.text)
	}
	return topic
}

func isPrintable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
}

func (p *pattern) placeholders() (n int) {
	for i := range p.levels {
		if p.levels[i].any {
			n++
		}
	}
	return n
}

// CommandRoutes returns the routes of all commands whose topic can hold the name of a device.
func (m *Mapper) CommandRoutes(device string) (routes []CommandRoute) {
	commands := m.commands.Load()
	if commands == nil {
		return nil
	}
	name := telemetry.ForeignName(device)
	parts := strings.Split(name, "/")
	if telemetry.DeviceIDOf(name) != device || strings.ContainsAny(name, "+#") || name[0] == '$' || !isPrintable(name) || slices.Contains(parts, "") {
		return nil
	}
	for _, c := range *commands {
		if c.topic.placeholders() == len(parts) {
			routes = append(routes, c.route(parts))
		}
	}
	return routes
}

func (c *command) route(parts []string) CommandRoute {
	r := CommandRoute{Name: c.name, Gateway: c.gateway, payload: c.payload}
	levels := make([]string, len(c.topic.levels))
	for i, l := range c.topic.levels {
		levels[i] = l.exact
		if l.any {
			levels[i] = l.before + parts[0] + l.after
			parts = parts[1:]
			r.DeviceLevels |= 1 << i
		}
	}
	r.Topic = strings.Join(levels, "/")
	return r
}

// CommandListeners returns the devices that a filter names in the topics of commands, and the gateways of the commands
// that it covers for any device.
func (m *Mapper) CommandListeners(filter string) (devices, gateways []string) {
	commands := m.commands.Load()
	if commands == nil || strings.HasPrefix(filter, "$") {
		return nil, nil
	}
	levels := strings.Split(filter, "/")
	for _, c := range *commands {
		parts, overlaps := c.topic.namedBy(levels)
		switch {
		case !overlaps:
		case len(parts) == c.topic.placeholders():
			if id := telemetry.DeviceIDOf(strings.Join(parts, "/")); telemetry.ValidDeviceID(id) && !slices.Contains(devices, id) {
				devices = append(devices, id)
			}
		case c.gateway != "" && !slices.Contains(gateways, c.gateway):
			gateways = append(gateways, c.gateway)
		}
	}
	return devices, gateways
}

// namedBy returns the placeholders that a filter fixes, and whether any topic matches both.
func (p *pattern) namedBy(filter []string) (parts []string, overlaps bool) {
	for i, text := range filter {
		if text == "#" {
			return parts, true
		}
		if i == len(p.levels) {
			return nil, false
		}
		switch l := &p.levels[i]; {
		case text == "+", !l.any && text == l.exact:
		case l.any && len(text) > len(l.before)+len(l.after) && strings.HasPrefix(text, l.before) && strings.HasSuffix(text, l.after):
			parts = append(parts, text[len(l.before):len(text)-len(l.after)])
		default:
			return nil, false
		}
	}
	return parts, len(filter) == len(p.levels)
}

// OnCommands sets the function that Set calls when mappings have commands. It must not block.
func (m *Mapper) OnCommands(changed func()) { m.commandsChanged.Store(&changed) }

func (m *Mapper) setCommands(commands []*command) {
	if len(commands) == 0 {
		m.commands.Store(nil)
		return
	}
	m.commands.Store(&commands)
	if changed := m.commandsChanged.Load(); changed != nil {
		(*changed)()
	}
}
