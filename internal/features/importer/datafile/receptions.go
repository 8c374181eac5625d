package datafile

import "github.com/tidwall/gjson"

// isReceptionList reports whether a key lists the LoRaWAN gateways that heard an uplink. They have times, but are no records.
func isReceptionList(key string) bool { return key == "rx_metadata" || key == "rxInfo" }

// bestSignal reduces such a list to the columns rssi and snr.
func (k *keys) bestSignal(cells [][]byte, list []byte, prefix string) [][]byte {
	for _, name := range []string{"rssi", "snr"} {
		var best gjson.Result
		for _, v := range gjson.GetBytes(list, "#."+name).Array() {
			if v.Type == gjson.Number && (!best.Exists() || v.Num > best.Num) {
				best = v
			}
		}
		if best.Exists() {
			cells = k.set(cells, prefix+name, []byte(best.Raw))
		}
	}
	return cells
}
