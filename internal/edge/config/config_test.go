package config

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/sluice-iot/sluice/telemetry/mapping"
)

const sample = `# Köln
uplink:
  addresses: [a.example:443]
  batch_interval: 1m

processing:
  monitor: false
  max_sensors: 100
clients:
  - username: pump
    password: "0123"
`

func parseText(text string) (Config, error) { return Parse(Source{Name: "edge.yaml", Text: text}) }

func TestSavedVariantsGiveTheSameConfig(t *testing.T) {
	want, err := parseText(sample)
	if err != nil || want.Local.Clients[0].Password != "0123" || want.Uplink.BatchInterval.Duration != time.Minute || want.Queue != Default().Queue {
		t.Fatalf("got %+v, %v", want, err)
	}
	with := func(old, replacement string) string { return strings.ReplaceAll(sample, old, replacement) }
	utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(with("\n", "\r\n"))
	for _, text := range []string{
		"\ufeff" + sample, utf16, with("\n", "\r\n"), with("\n", "\r"), with("\n", " \t\n"), with("\n", "\n    "), with("ö", "\xf6"),
		"%YAML 1.2\n---\n" + sample + "...\n", sample + "---\n", strings.TrimSpace(sample), with(": 1m", ":\t1m\t# comment"),
		with(`"0123"`, "0123"), with(`"0123"`, "!!str 0123"), with(`"0123"`, "|-\n      0123"), with("false", "No"),
		with("100", "0100"), with("100", "0x64"), with("100", "'100'"), with("[a.example:443]", "a.example:443"),
		with("\n  addresses: [a.example:443]\n  batch_interval: 1m", " {addresses: [a.example:443], batch_interval: 1m}"),
		sample + "queue:\n#  max_size: 2GB\nmodbus:\n", sample + "\t# comment\n",
		"x-login: &login\n  username: other\n  password: 0123\n" + with(`password: "0123"`, "<<: *login"),
		"x-a: &a 1s\nx-b: &a 1m\n" + with("1m", "*a") + "x-c: &a 1h\n",
		"{\n\t\"uplink\": {\"addresses\":[\"a.example:443\"],\"batch_interval\":\"1m\"},\n\t" +
			`"processing":{"monitor":false,"max_sensors":100},"clients":[{"username":"pump","password":"\u0030123"}]}`,
	} {
		if got, err := parseText(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: error %v, clients %+v", text, err, got.Local.Clients)
		}
	}
	for _, text := range []string{"", "\n", "\ufeff", "# nothing\n", "---\n", "{}"} {
		if got, err := parseText(text); err != nil || !reflect.DeepEqual(got.Uplink, Default().Uplink) {
			t.Errorf("%q: got %+v, %v", text, got.Uplink, err)
		}
	}
}

func TestAddressesInBracesNeedNoQuotes(t *testing.T) {
	c, err := parseText("mqtt: {listen: :1884}\nhttp: {listen: 10.0.0.1:80}\nuplink: {proxy: http://u:p@h:3128, addresses: [10.0.0.2:443, https://b:8443]}")
	if got := fmt.Sprintln(c.Local.MQTT.Listen, c.Local.HTTP.Listen, c.Uplink.Proxy, c.Uplink.Addresses); err != nil || got != ":1884 10.0.0.1:80 http://u:p@h:3128 [10.0.0.2:443 https://b:8443]\n" {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestPasswordsKeepTheirText(t *testing.T) {
	for _, password := range []string{"007", "1e3", "1.50", "0x1F", "1_000", "+49", "True", ".inf", "2024-01-01", "12:30", "a#b", "99999999999999999999999"} {
		c, err := parseText("clients:\n- username: a\n  password: " + password)
		if err != nil || c.Local.Clients[0].Password != password {
			t.Errorf("%s: got %+v, %v", password, c.Local.Clients, err)
		}
	}
}

func TestAllProblemsAreReportedInOrder(t *testing.T) {
	_, err := parseText(`queue:
  when_full: drop
  maxsize: 1GB
batch_interval: 1s
processing:
  max_sensors: 1.5
  monitor: true
  monitor: false
clients:
  - password: x
uplink: [a]
`)
	want := `edge.yaml:2: queue.when_full: is "drop", but must be block or drop_oldest
edge.yaml:3: queue.maxsize: unknown key, did you mean max_size?
edge.yaml:4: batch_interval: unknown key: indent it below uplink
edge.yaml:6: processing.max_sensors: "1.5" is not a whole number
edge.yaml:8: processing.monitor: duplicate key, first set in line 7
edge.yaml:10: clients[0]: requires a username
edge.yaml:11: uplink: expected "key: value" entries, with a space after the colon`
	if fmt.Sprint(err) != want {
		t.Errorf("got\n%v\nwant\n%s", err, want)
	}
}

var invalid = map[string]string{
	"uplink:\n\ttimeout: 1s\n":                       ":2: indented with a tab",
	"uplink:\n  timeout: 1s\n  \tkeep_alive: 1s\n":   ":3: indented with a tab",
	"clients:\n\t- username: a\n":                    ":2: indented with a tab",
	"uplink:\n\u00a0\u00a0timeout: 1s\n":             ":2: contains no-break spaces",
	"uplink:\u00a0\n  timeout: 1s\n":                 ":1: contains no-break spaces",
	"u\x00p\x00":                                     ":1: invalid character",
	"uplink:\n  timeout:1s\n":                        "a space after the colon",
	"uplink:\n  timeout: 30\n":                       `:2: uplink.timeout: invalid duration "30"`,
	"uplink:\n  timeout:\n":                          ":2: uplink.timeout: has no value",
	"uplink.timeout: 1s\n":                           "indent it below uplink",
	"queue: {}\n---\nuplink: {}\n":                   ":3: a second document",
	"rollback_timeout: 0s":                           ":1: rollback_timeout: is 0s",
	"mappings: [tasmot]":                             "did you mean tasmota?",
	"mappings: [key.pem]":                            "not listed in the local configuration",
	"mqtt:\n  forward:\n    - #\n":                   ":3: mqtt.forward[0]: has no value",
	"clients:\n- username: a\n  devices: [*]\n":      "single quotes",
	"uplink: &a {<<: [*a, *a]}":                      "aliases expand",
	strings.Repeat("[", 500):                         "nested more than",
	"processing: {max_sensors: 9223372036854775808}": "out of range",
}

func TestInvalidFilesNameTheCause(t *testing.T) {
	for text, want := range invalid {
		if _, err := parseText(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60q: got %v, want %q", text, err, want)
		}
	}
}

func TestErrorsOmitSecrets(t *testing.T) {
	texts := []string{
		"clients: [{username: a, password: x,hunter2}]", "clients: [{username: a, password:hunter2}]", "clients: [{username: a, password hunter2}]",
		"clients: [{username: a, password: x,hunter2,hunter2}]", "clients:\n- username: a\n  pasword: hunter2",
		"clients:\n- username: a\n  password_hash: hunter2", "clients:\n- anonymous: false\n    password hunter2",
		"uplink: {proxy: 'ftp://u:hunter2@p'}", "uplink: {addresses: ['u:hunter2@p']}", "opcua:\n- endpoint: tcp://u:hunter2@p",
	}
	for _, first := range strings.Split("*&!@`|>[{'\"", "") {
		texts = append(texts, "clients:\n- username: a\n  password: "+first+"hunter2\n")
	}
	for _, text := range texts {
		if _, err := parseText(text); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

func TestOverlayMergesSectionsAndReplacesLists(t *testing.T) {
	file := Source{Name: "edge.yaml", Text: sample}
	c, err := Parse(file, Source{Name: "remote", Text: "uplink: {timeout: 9s}\nclients: [{username: fan, password: x}]"})
	if err != nil || c.Uplink.Timeout.Duration != 9*time.Second || c.Uplink.BatchInterval.Duration != time.Minute ||
		len(c.Local.Clients) != 1 || c.Local.Clients[0].Username != "fan" {
		t.Errorf("got %+v, %v", c, err)
	}
	if _, err = Parse(file, Source{Name: "remote", Text: "\nclients: [{username: fan}]"}); !strings.HasPrefix(fmt.Sprint(err), "remote:2: clients[0]: ") {
		t.Errorf("got %v", err)
	}
}

func TestMappingFilesAreRelativeToTheConfig(t *testing.T) {
	dir := t.TempDir()
	rules, _ := mapping.Ready("zigbee2mqtt")
	os.WriteFile(filepath.Join(dir, "edge.yaml"), []byte("mappings:\n- tasmota\n- own.yaml\n"), 0o600)
	os.WriteFile(filepath.Join(dir, "own.yaml"), []byte("\ufeff"+rules), 0o600)
	if c, err := Load(filepath.Join(dir, "edge.yaml")); err != nil || c.MappingTexts["own"] != rules || c.MappingTexts["tasmota"] == "" {
		t.Errorf("got %d mappings, %v", len(c.MappingTexts), err)
	}
	os.WriteFile(filepath.Join(dir, "own.yaml"), []byte("\nrule: []"), 0o600)
	if _, err := Load(filepath.Join(dir, "edge.yaml")); !strings.Contains(fmt.Sprint(err), "edge.yaml:3: mappings[1]: mapping own: line 2: unknown key rule") {
		t.Errorf("got %v", err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sample)
	f.Add("x-a: &a {timeout: !!str 1s}\nuplink:\n  <<: *a\n  ? proxy\n  : >\n    a\nmodbus: [{}]\nopcua: [{}]")
	for text := range invalid {
		f.Add(text)
	}
	located := regexp.MustCompile(`^edge.yaml:(\d+:)? `)
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := parseText(text); err != nil && !located.MatchString(err.Error()) {
			t.Errorf("error without a place: %v", err)
		}
	})
}
