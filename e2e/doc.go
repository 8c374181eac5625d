// Package e2e tests whole clusters from outside, as a user would. Tests of features run on simulated nodes by default, and
// the others on real processes on loopback; see package testcluster. It exports nothing.
package e2e
