package config

import (
	"cmp"
	"fmt"

	"github.com/sluice-iot/sluice/internal/edge/fieldbus"
)

// inherit gives an overlay's servers the passwords and write permissions of the local file. Both stay bound to their
// targets, so that an overlay can neither send a password elsewhere nor point a writable name at another register.
func (c *Config) inherit(local *Config, r *report) {
	for i := range c.OPCUA {
		matched := false
		for _, known := range local.OPCUA {
			if s := &c.OPCUA[i]; s.Login() == known.Login() {
				s.Password, matched = cmp.Or(s.Password, known.Password), true
			}
		}
		if s := &c.OPCUA[i]; !matched && s.Password == "" && local.hasPassword(s.Username) {
			path := fmt.Sprintf("opcua[%d].username", i)
			r.add(path, "the local password is used only with the local address, security settings and server_sha256")
		}
	}
	permitted := map[any]*fieldbus.Limits{}
	local.eachSensor(func(_ string, target any, limits **fieldbus.Limits) {
		if *limits != nil {
			permitted[target] = *limits
		}
	})
	c.eachSensor(func(path string, target any, limits **fieldbus.Limits) {
		if *limits != nil && (permitted[target] == nil || **limits != *permitted[target]) {
			r.add(path+".write", "only the local file can permit writes, and it must define this sensor identically")
		}
		*limits = permitted[target]
	})
}

func (c *Config) hasPassword(username string) bool {
	for _, s := range c.OPCUA {
		if s.Username == username && s.Password != "" {
			return true
		}
	}
	return false
}

// eachSensor visits the sensors of all servers. target holds every setting that affects a write.
func (c *Config) eachSensor(visit func(path string, target any, limits **fieldbus.Limits)) {
	for i, line := range c.Modbus {
		for j, d := range line.Devices {
			for k, s := range d.Sensors {
				s.Write = nil
				visit(fmt.Sprintf("modbus[%d].devices[%d].sensors[%d]", i, j, k), [...]any{line.Address, d.Device, d.UnitID, d.ByteOrder, d.WriteMultiple, s}, &d.Sensors[k].Write)
			}
		}
	}
	for i, server := range c.OPCUA {
		login := server.Login()
		for j, d := range server.Devices {
			for k, s := range d.Sensors {
				s.Write = nil
				visit(fmt.Sprintf("opcua[%d].devices[%d].sensors[%d]", i, j, k), [...]any{login, d.Device, s}, &d.Sensors[k].Write)
			}
		}
	}
}
