package broker

import "github.com/mochi-mqtt/server/v2/packets"

// MQTT 3.1 allows some packets that later versions call malformed. These functions turn them into their later form.

const (
	flagDup      = 0x08
	flagWill     = 0x04
	flagPassword = 0x40
	flagUserName = 0x80
)

// withoutDup clears the flag with which MQTT 3.1 marks a repeated PUBREL, SUBSCRIBE or UNSUBSCRIBE.
func withoutDup(first byte) byte {
	switch first >> 4 {
	case packets.Pubrel, packets.Subscribe, packets.Unsubscribe:
		return first &^ flagDup
	}
	return first
}

// clearUnusedFlags changes the body of a CONNECT of MQTT 3.1, which may end before a user name or password that it announces.
func clearUnusedFlags(body []byte) {
	s := scan{body}
	if string(s.field()) != "MQIsdp" || len(s.rest) < 2 || s.rest[0]&^bridgeBit != 3 {
		return
	}
	flags := &s.rest[1]
	s.skip(4) // version, flags, keep-alive
	s.field() // client ID
	if *flags&flagWill != 0 {
		s.field()
		s.field()
	}
	if len(s.rest) == 0 {
		*flags &^= flagUserName
	}
	if *flags&flagUserName != 0 {
		s.field()
	}
	if len(s.rest) == 0 {
		*flags &^= flagPassword
	}
}
