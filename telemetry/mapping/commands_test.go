package mapping

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func readyCommands(t testing.TB) *Mapper {
	texts := map[string]string{}
	for _, name := range []string{"tasmota", "shelly", "zigbee2mqtt"} {
		texts[name], _ = Ready(name)
	}
	m := New(nil)
	if err := m.Set(texts); err != nil {
		t.Fatal(err)
	}
	return m
}

// commandMessages returns the messages of a command on the topics with a prefix.
func commandMessages(m *Mapper, prefix, device, name, values string) (out string) {
	for _, r := range m.CommandRoutes(device) {
		if r.Name != name || !strings.HasPrefix(r.Topic, prefix) {
			continue
		}
		payload, err := r.Payload([]byte(values))
		if err != nil {
			return err.Error()
		}
		out += r.Topic + " " + string(payload)
	}
	return out
}

func TestValuesCannotAlterACommand(t *testing.T) {
	m := readyCommands(t)
	for _, c := range [][5]string{
		{"cmnd", "plug", "on", `not JSON`, "cmnd/plug/POWER ON"},
		{"cmnd", "plug", "dim", `{"percent":40}`, "cmnd/plug/Dimmer 40"},
		{"cmnd", "plug", "dim", `{"percent":"1; Reset 1"}`, "percent may contain only letters, digits and _"},
		{"cmnd", "plug", "dim", `{}`, "percent is missing in the payload"},
		{"shellies", "s1", "off", `{}`, "shellies/s1/relay/0/command off"},
		{"s1", "s1", "toggle", `{}`, `s1/rpc {"id":1,"src":"sluice","method":"Switch.Toggle","params":{"id":0}}`},
		{"zigbee", "Living~20Room", "on", `{}`, `zigbee2mqtt/Living Room/set {"state":"ON"}`},
		{"zigbee", "hall~2Flamp", "dim", `{"percent":"\",\"x\":\""}`, `zigbee2mqtt/hall/lamp/set {"brightness_percent":"\",\"x\":\""}`},
		{"zigbee", "lamp", "dim", `{"percent":{"x":1}}`, "percent must be a number, a boolean or a string"},
		{"cmnd", "plug~2FBacklog", "on", `{}`, ""},
		{"", "a~2Fb~2Fc", "on", `{}`, ""},
		{"", "x~23", "on", `{}`, ""},
		{"", "x~24aws", "on", `{}`, ""},
		{"", "a~00", "on", `{}`, ""},
	} {
		if got := commandMessages(m, c[0], c[1], c[2], c[3]); got != c[4] {
			t.Errorf("%q: got %q", c, got)
		}
	}
}

func TestFiltersNameDevicesOrNeedAGateway(t *testing.T) {
	m := readyCommands(t)
	for filter, want := range map[string]string{
		"cmnd/plug/#":               "[plug] []",
		"cmnd/plug/+":               "[plug] []",
		"cmnd/+/POWER":              "[] []",
		"tele/plug/#":               "[] []",
		"plus1/rpc":                 "[plus1] []",
		"zigbee2mqtt/+/set":         "[] [zigbee2mqtt/bridge/state]",
		"zigbee2mqtt/hall/lamp/set": "[hall~2Flamp] []",
	} {
		if got := fmt.Sprint(m.CommandListeners(filter)); got != want {
			t.Errorf("%s: got %s, want %s", filter, got, want)
		}
	}
}

func TestInvalidCommandsAreRefused(t *testing.T) {
	for command, want := range map[string]string{
		`{name: a, topic: "x/{channel}", text: "1"}`:          "the only placeholder must be {device}",
		`{name: a, topic: "x/{device}/{.n}", text: "1"}`:      "a name may contain only",
		`{name: a, topic: "x/+/{device}", text: "1"}`:         "wildcards",
		`{name: a, topic: "x/all", text: "1"}`:                "must contain {device}",
		`{name: a, topic: "x/{device}"}`:                      "either text or json",
		`{name: a/b, topic: "x/{device}", text: "1"}`:         "needs a name",
		`{name: a, topic: "x/{device}", json: '{"{.k}":1}'}`:  "keys",
		`{name: a, topic: "x/{device}", json: '"to {.k} x"'}`: "whole string",
	} {
		if err := Check(map[string]string{"m": "commands: [" + command + "]"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", command, err, want)
		}
	}
}

func FuzzCommandValues(f *testing.F) {
	m := readyCommands(f)
	f.Add(`{"percent":"\"}"}`)
	f.Add(`{"percent":1e3}`)
	f.Fuzz(func(t *testing.T, values string) {
		payload, sent := strings.CutPrefix(commandMessages(m, "zigbee", "lamp", "dim", values), "zigbee2mqtt/lamp/set ")
		var members map[string]json.RawMessage
		if sent && (json.Unmarshal([]byte(payload), &members) != nil || len(members) != 1) {
			t.Errorf("%q gives %s", values, payload)
		}
	})
}
