package discovery

import (
	"encoding/json"
	"errors"
	"strings"
)

// long has the keys that are used here by their abbreviations.
var long = map[string]string{
	"stat_t": "state_topic", "val_tpl": "value_template", "stat_val_tpl": "state_value_template", "unit_of_meas": "unit_of_measurement",
	"dev": "device", "cmps": "components", "p": "platform", "obj_id": "object_id", "sch": "schema",
	"pl_on": "payload_on", "pl_off": "payload_off", "stat_on": "state_on", "stat_off": "state_off",
	"curr_temp_t": "current_temperature_topic", "curr_temp_tpl": "current_temperature_template",
	"temp_stat_t": "temperature_state_topic", "temp_stat_tpl": "temperature_state_template",
	"curr_hum_t": "current_humidity_topic", "curr_hum_tpl": "current_humidity_template",
	"pos_t": "position_topic", "pos_tpl": "position_template",
	"bri_stat_t": "brightness_state_topic", "bri_val_tpl": "brightness_value_template",
	"mode_stat_t": "mode_state_topic", "mode_stat_tpl": "mode_state_template", "act_t": "action_topic", "act_tpl": "action_template",
	"fan_mode_stat_t": "fan_mode_state_topic", "fan_mode_stat_tpl": "fan_mode_state_template",
	"pr_mode_stat_t": "preset_mode_state_topic", "pr_mode_val_tpl": "preset_mode_value_template",
	"ids": "identifiers", "mf": "manufacturer", "mdl": "model", "sw": "sw_version", "hw": "hw_version",
}

// states are the topics with something to store, their templates, and what the sensor is called beside the
// entity's own state.
var states = [...]struct{ topic, template, name string }{
	{"state_topic", "value_template", ""},
	{"current_temperature_topic", "current_temperature_template", "current_temperature"},
	{"temperature_state_topic", "temperature_state_template", "target_temperature"},
	{"current_humidity_topic", "current_humidity_template", "current_humidity"},
	{"position_topic", "position_template", "position"},
	{"brightness_state_topic", "brightness_value_template", "brightness"},
	{"mode_state_topic", "mode_state_template", "mode"},
	{"action_topic", "action_template", "action"},
	{"fan_mode_state_topic", "fan_mode_state_template", "fan_mode"},
	{"preset_mode_state_topic", "preset_mode_value_template", "preset_mode"},
}

// config is one discovery message or a part of it, with long keys.
type config map[string]any

func parseConfig(payload []byte) (config, error) {
	var c map[string]any
	if err := json.Unmarshal(payload, &c); err != nil || c == nil {
		return nil, errors.New("not a JSON object")
	}
	return expand(c), nil
}

func expand(c map[string]any) config {
	out := config{}
	for key, v := range c {
		if name, ok := long[key]; ok {
			key = name
		}
		out[key] = v
	}
	base, _ := out["~"].(string)
	for key, v := range out {
		if text, ok := v.(string); ok && base != "" && key != "~" && strings.HasSuffix(key, "topic") {
			if rest, ok := strings.CutPrefix(text, "~"); ok {
				text = base + rest
			} else if rest, ok := strings.CutSuffix(text, "~"); ok {
				text = rest + base
			}
			out[key] = text
		}
	}
	return out
}

func (c config) text(key string) string {
	s, _ := c[key].(string)
	return s
}

func (c config) part(key string) config {
	m, _ := c[key].(map[string]any)
	return expand(m)
}

// entities are those of a message by their names: itself, or the components of a device with what they have
// in common.
func (c config) entities() map[string]config {
	parts, ok := c["components"].(map[string]any)
	if !ok {
		return map[string]config{"": c}
	}
	out := map[string]config{}
	for name, part := range parts {
		one := map[string]any{}
		for key, v := range c {
			if key != "components" {
				one[key] = v
			}
		}
		m, _ := part.(map[string]any)
		for key, v := range expand(m) {
			one[key] = v
		}
		out[name] = expand(one) // ~ may be that of the device
	}
	return out
}
