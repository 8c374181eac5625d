package discovery

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestTemplates(t *testing.T) {
	for template, want := range map[string]string{
		"{{ value }}":                                                   " 1 0",
		"{{value_json.temperature}}":                                    "temperature 1 0",
		"{{ value_json['ENERGY'].Power }}":                              "ENERGY.Power 1 0",
		`{{ value_json["a b"][0].c | float(0) }}`:                       "a b.0.c 1 0",
		"{{ value_json.get('x') | round(1) | is_defined }}":             "x 1 0",
		"{{ value|float/10 }}":                                          " 0.1 0",
		"{{ (value_json.t | float * 1.8 + 32) | round(1, default=0) }}": "t 1.8 32",
		"{{ float(value_json.x, 0) - 5 }}":                              "x 1 -5",
		"{{ 100 - value_json.x }}":                                      "x -1 100",
		"{{ 0.5 * (value_json.x + 2) }}":                                "x 0.5 1",
		"{{- value_json.x -}}":                                          "x 1 0",
		"{{ 5 }}":                                                       "no value is referenced",
		"{{ value_json.a + value_json.b }}":                             "adding two",
		"{{ 5 / value_json.a }}":                                        "only scaling by a constant",
		"{{ value_json.a / 0 }}":                                        "only scaling by a constant",
		"{{ value_json.t | timestamp_local }}":                          "filter timestamp_local",
		"{{ 'ON' if value_json.x else 'OFF' }}":                         "unsupported syntax 'ON'",
		"{{ value_json.x == 3 }}":                                       "unsupported syntax =",
		"{% if value %}1{% endif %}":                                    "more than one",
		"{{ value_json. }}":                                             "missing name",
		"{{ (value }}":                                                  "expected )",
	} {
		x, err := parseTemplate(template)
		got := strings.Join(x.path, ".") + " " + number(x.scale) + " " + number(x.offset)
		if err != nil {
			if got = err.Error(); strings.Contains(got, want) {
				continue
			}
		}
		if got != want {
			t.Errorf("%s: %s, want %s", template, got, want)
		}
	}
}

// Messages as Zigbee2MQTT, ESPHome, Tasmota and bridges with device-based discovery send them.
var messages = map[string]string{
	"homeassistant/sensor/0x00158d0001a2b3c4/temperature/config": `{"device":{"identifiers":["zigbee2mqtt_0x00158d0001a2b3c4"],"manufacturer":"Aqara","model":"Climate sensor (WSDCGQ11LM)","name":"Living Room"},
		"device_class":"temperature","object_id":"living_room_temperature","state_topic":"zigbee2mqtt/Living Room","unit_of_measurement":"°C","value_template":"{{ value_json.temperature }}"}`,
	"homeassistant/sensor/0x00158d0001a2b3c4/voltage/config":        `{"device":{"identifiers":["zigbee2mqtt_0x00158d0001a2b3c4"],"name":"Living Room"},"state_topic":"zigbee2mqtt/Living Room","unit_of_measurement":"mV","value_template":"{{ value_json['voltage'] }}"}`,
	"homeassistant/binary_sensor/0x00158d0001a2b3c4/contact/config": `{"device":{"identifiers":["zigbee2mqtt_0x00158d0001a2b3c4"],"name":"Living Room"},"payload_on":false,"payload_off":true,"state_topic":"zigbee2mqtt/Living Room","value_template":"{{ value_json.contact }}"}`,
	"homeassistant/sensor/boiler/flow/config":                       `{"dev_cla":"temperature","unit_of_meas":"°C","stat_cla":"measurement","name":"Flow","stat_t":"boiler/sensor/flow/state","avty_t":"boiler/status","uniq_id":"ESPsensorflow","dev":{"ids":"240ac4000001","name":"boiler","sw":"2026.1.0","mdl":"esp32dev","mf":"espressif"}}`,
	"homeassistant/sensor/boiler/return/config":                     `{"unit_of_meas":"°C","stat_t":"boiler/sensor/return/state","dev":{"ids":"240ac4000001","name":"boiler"}}`,
	"homeassistant/binary_sensor/boiler/door/config":                `{"stat_t":"boiler/binary_sensor/door/state","pl_on":"OPEN","pl_off":"CLOSED","dev":{"ids":"240ac4000001","name":"boiler"}}`,
	"homeassistant/sensor/18A6B3_ENERGY_Power/config":               `{"name":"Plug Power","stat_t":"~tele/SENSOR","unit_of_meas":"W","val_tpl":"{{value_json['ENERGY'].Power}}","~":"plug/","dev":{"ids":["18A6B3"]}}`,
	"homeassistant/climate/heat/config":                             `{"name":"Heat","curr_temp_t":"heat/state","curr_temp_tpl":"{{ value_json.local }}","temp_stat_t":"heat/state","temp_stat_tpl":"{{ value_json.target / 10 }}","mode_stat_t":"heat/mode","temp_cmd_t":"heat/set"}`,
	"homeassistant/device/tank/config": `{"dev":{"ids":"tank-7","name":"Tank"},"o":{"name":"bridge"},"~":"tank","stat_t":"~/state","cmps":{
		"level":{"p":"sensor","unit_of_meas":"%","val_tpl":"{{ value_json.level | round(1) }}"},"pump":{"p":"switch","stat_t":"~/pump","cmd_t":"~/pump/set"},
		"age":{"p":"sensor","val_tpl":"{{ as_timestamp(now()) - value_json.t }}"}}}`,
	"homeassistant/button/boiler/restart/config": `{"cmd_t":"boiler/button/restart/command","dev":{"ids":"240ac4000001"}}`,
	"homeassistant/sensor/other/level/config":    `{"stat_t":"tank/state","val_tpl":"{{ value_json.other }}","dev":{"ids":"tank-8","name":"Tank"}}`,
	"homeassistant/sensor/own/t/config":          `{"stat_t":"gateways/own/telemetry","val_tpl":"{{ value_json.t }}"}`,
	"homeassistant/binary_sensor/pir/x/config":   `{"stat_t":"pir/state","pl_on":"motion"}`,
	"homeassistant/sensor/gone/x/config":         ``,
	"homeassistant/sensor/broken/x/config":       `{`,
	"homeassistant/status":                       `online`,
}

var update = flag.Bool("update", false, "write the golden file anew")

func TestRules(t *testing.T) {
	in := map[string][]byte{}
	for topic, payload := range messages {
		in[topic] = []byte(payload)
	}
	text, left := Rules(in)
	const golden = "testdata/rules.yaml"
	if *update {
		if err := os.WriteFile(golden, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(golden); err != nil || text != string(want) {
		t.Errorf("got\n%s\nwant\n%s%v", text, want, err)
	}
	wantLeft := []string{
		"homeassistant/device/tank/config age: template {{ as_timestamp(now()) - value_json.t }}: unsupported syntax as_timestamp",
		"homeassistant/sensor/broken/x/config: not a JSON object",
		"homeassistant/sensor/other/level/config: state topic tank/state is shared with device Tank, but a rule supports only one device",
		"state topic gateways/own/telemetry: mapping discovered: line 2: topic gateways/own/telemetry is reserved for native Sluice telemetry, which needs no rule",
	}
	if !slices.Equal(left, wantLeft) {
		t.Errorf("left out\n%s\nwant\n%s", strings.Join(left, "\n"), strings.Join(wantLeft, "\n"))
	}
}
