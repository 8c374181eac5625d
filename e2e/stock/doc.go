// Package stock runs unmodified third-party programs against a local cluster, and compares their records with its readings.
//
//	Paho devices that sleep ------------------ link --+
//	Paho devices -- Mosquitto with a bridge -- link --+-- HAProxy -- nodes -- database -- SQL reader
//	Paho subscriber, persistent session ------ link --+
//
// HAProxy has the configuration of docs/getting-started/production.md, so the working directory must be in the repository.
// The bridge keeps Mosquitto's defaults. Devices publish one number per topic at QoS 1, without a time. On request, the links
// discard publishes and acknowledgements, and cut the connection each time. `deploy/tools.sh stock` installs the programs.
//
// [Steady] is a second load behind the same HAProxy, which times each acknowledgement.
//
// [Clients] owns its processes. Their configuration, logs and records stay in [Config.Dir]. Expectations come only from the
// devices' record, and allow for no loss.
//
// If a killed node loses a DISCONNECT, a resend cannot be told from a repeat of the previous message with its packet ID. The
// sleeping devices restart their packet IDs, and avoid only this case: they change the order of their topics when a value is unchanged.
package stock
