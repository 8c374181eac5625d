package senml

import (
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

const urn = "urn:dev:"

// place says which device and which sensor a record is about. The sensor is empty where the name is
// the device's alone.
func (r *resolver) place(base, name string) (device, sensor string, err error) {
	device, sensor = split(base, name)
	switch {
	case r.device == "" && device == "":
		return "", "", fmt.Errorf("name %q does not identify a device: put the device in bn, as in \"bn\":\"sensor-001:\"", base+name)
	case r.device == "":
		device = telemetry.DeviceIDOf(device)
		if !telemetry.ValidDeviceID(device) {
			return "", "", fmt.Errorf("device name %q is too long", device)
		}
		return device, sensor, nil
	case device == "" || device == r.device:
	case strings.HasPrefix(device, urn):
		if r.urn != "" && r.urn != device {
			return "", "", fmt.Errorf("the topic is for device %s only, but the pack contains %s and %s: use a topic without a device", r.device, r.urn, device)
		}
		r.urn = device
	case sensor == "":
		sensor = device
	default:
		sensor = device + "/" + sensor
	}
	return r.device, sensor, nil
}

// split divides a name, of which base is the first part, into a device and its sensor:
//
//	urn:dev:ow:10e2073a01080063:temp   behind the id of a device URN (RFC 9039)
//	2001:db8::2                        an address is a device
//	bn sensor-7: and n temp            where the base name ends
//	site/sensor-7/temp                 at the last slash, or else the last colon
//
// One without any of these is a sensor, or a device if it is a base name. What begins with a slash is
// a path on a device (LwM2M).
func split(base, name string) (device, sensor string) {
	full := base + name
	if path, ok := strings.CutPrefix(full, "/"); ok {
		return "", path
	}
	if rest, ok := strings.CutPrefix(full, urn); ok {
		kind, id, _ := strings.Cut(rest, ":")
		if end := strings.IndexAny(id, ":/_"); end > 0 {
			return urn + kind + ":" + id[:end], id[end+1:]
		}
		return full, ""
	}
	if isAddress(full) {
		return full, ""
	}
	if base != "" && name != "" {
		return strings.TrimRight(base, ":/"), name
	}
	i := strings.LastIndexByte(full, '/')
	if i < 0 {
		i = strings.LastIndexByte(full, ':')
	}
	switch {
	case i >= 0:
		return full[:i], full[i+1:]
	case base != "":
		return base, ""
	}
	return "", name
}

func isAddress(name string) bool {
	if _, err := netip.ParseAddr(name); err == nil {
		return true
	}
	_, err := net.ParseMAC(name)
	return err == nil
}
