package broker

// packetIDs tracks the publishes of QoS 1 and 2 that a client has sent. conn.mu guards it.
//
// received equals the number of true entries in qos2.
type packetIDs struct {
	// qos2 maps the ID of each open exchange to whether its PUBREC has been sent.
	qos2       map[uint16]bool
	unanswered int32 // publishes without a PUBACK or PUBREC
	received   int32 // exchanges that wait for PUBREL
}

// idStatus is the result of packetIDs.admit.
type idStatus uint8

const (
	idNew        idStatus = iota
	idRepeated            // its PUBREC was sent before, and is sent again
	idInProgress          // the same publish is being committed, so this copy is dropped
	idOverLimit           // the client has exceeded the receive maximum
)

// admit counts a publish of QoS 1 or 2, unless it is idInProgress or idOverLimit. A limit of 0 is none.
func (ids *packetIDs) admit(qos byte, id uint16, limit int) idStatus {
	recorded, known := ids.qos2[id]
	status := idNew
	switch {
	case qos == 2 && recorded:
		status = idRepeated
	case qos == 2 && known:
		return idInProgress
	case limit > 0 && int(ids.unanswered+ids.received) >= limit:
		return idOverLimit
	case qos == 2:
		if ids.qos2 == nil {
			ids.qos2 = map[uint16]bool{}
		}
		ids.qos2[id] = false
	}
	ids.unanswered++
	return status
}

// answer counts the PUBACK or PUBREC of a publish.
func (ids *packetIDs) answer() { ids.unanswered-- }

// record begins the wait for PUBREL.
func (ids *packetIDs) record(id uint16) {
	ids.qos2[id] = true
	ids.received++
}

// reject ends an exchange whose PUBREC has an error.
func (ids *packetIDs) reject(id uint16) { delete(ids.qos2, id) }

// release ends an exchange at its PUBREL, and reports whether it was waiting for one.
func (ids *packetIDs) release(id uint16) bool {
	if !ids.qos2[id] {
		return false
	}
	delete(ids.qos2, id)
	ids.received--
	return true
}
