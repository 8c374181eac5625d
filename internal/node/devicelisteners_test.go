package node

import "testing"

func TestDevicesAreSentToTheListenerWithTLS(t *testing.T) {
	for _, c := range []struct {
		plain, tls, shared, advertise string
		want                          string
		secure                        bool
	}{
		{plain: "0.0.0.0:1883", advertise: "n0:1883", want: "n0:1883"},
		{plain: "0.0.0.0:1883", tls: "0.0.0.0:8883", advertise: "n0:1883", want: "n0:8883", secure: true},
		{plain: "0.0.0.0:1883", shared: "0.0.0.0:443", advertise: "n0:1883", want: "n0:443", secure: true},
		{tls: "0.0.0.0:8883", advertise: "nat:18883", want: "nat:18883", secure: true},
		{plain: "0.0.0.0:1883", advertise: "nat:11883", want: "nat:11883"},
		{advertise: "n0:8083"},
	} {
		var cfg Config
		cfg.MQTT.Listen = c.plain
		cfg.MQTT.TLS.Listen = c.tls
		cfg.Shared.Listen = c.shared
		cfg.MQTT.Advertise = c.advertise
		if got, secure := cfg.mqttForDevices(); got != c.want || secure != c.secure {
			t.Errorf("%+v: got %q with TLS %v", c, got, secure)
		}
	}
}
