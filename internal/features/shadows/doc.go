// Package shadows serves the MQTT topics of device shadows, $aws/things/{thing}/shadow/..., with package internal/features/shadows/state.
//
// Unlike other answers on $aws/ topics, those of shadows go to all who have subscribed and to nobody else, as with AWS IoT Core:
// applications watch them. Who subscribes to the deltas of a thing gets those that there are.
package shadows
