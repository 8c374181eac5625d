// Package config reads the configuration of the edge agent: a local YAML file, and optionally the cluster's overlay.
//
// An error has one line per problem, in the form "FILE:LINE: key: cause", and quotes no secret. The sections are declared
// and validated by the packages that use them. docs/guides/edge/configuration.md is the manual.
package config
