// A DTLS client that asks for a connection ID: mbedtls PORT KEY SUITE...
// It posts a reading twice, the second time from a new port if it has a connection ID, and prints what it has negotiated
// and the response codes.
#include <mbedtls/entropy.h>
#include <mbedtls/net_sockets.h>
#include <mbedtls/ssl.h>
#include <mbedtls/timing.h>
#include <psa/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CHECK(call) check(call, #call)
#define SUITES_MAX 8

static void check(int result, const char *call) {
	if (result < 0) {
		printf("%s: -0x%04x\n", call, -result);
		exit(1);
	}
}

static void post(mbedtls_ssl_context *ssl, unsigned char message_id) {
	unsigned char request[] = "\x40\x02\x00\x00\xb7" "devices\x01" "d\x09telemetry\xff{}";
	unsigned char response[256];
	request[3] = message_id;
	CHECK(mbedtls_ssl_write(ssl, request, sizeof request - 1));
	CHECK(mbedtls_ssl_read(ssl, response, sizeof response));
	printf(" %d.%02d", response[1] >> 5, response[1] & 31);
}

int main(int argc, char **argv) {
	int suites[SUITES_MAX + 1] = {0};
	for (int i = 0; i < SUITES_MAX && i + 3 < argc; i++) {
		suites[i] = (int)strtol(argv[i + 3], NULL, 16);
	}
	CHECK(psa_crypto_init());
	mbedtls_entropy_context entropy;
	mbedtls_entropy_init(&entropy);
	mbedtls_ssl_config config;
	mbedtls_ssl_config_init(&config);
	CHECK(mbedtls_ssl_config_defaults(&config, MBEDTLS_SSL_IS_CLIENT, MBEDTLS_SSL_TRANSPORT_DATAGRAM, MBEDTLS_SSL_PRESET_DEFAULT));
	mbedtls_ssl_conf_rng(&config, mbedtls_entropy_func, &entropy);
	mbedtls_ssl_conf_ciphersuites(&config, suites);
	mbedtls_ssl_conf_read_timeout(&config, 60000);
	CHECK(mbedtls_ssl_conf_psk(&config, (unsigned char *)argv[2], strlen(argv[2]), (unsigned char *)"d", 1));

	mbedtls_net_context sockets[2];
	for (int i = 0; i < 2; i++) {
		mbedtls_net_init(&sockets[i]);
		CHECK(mbedtls_net_connect(&sockets[i], "127.0.0.1", argv[1], MBEDTLS_NET_PROTO_UDP));
	}
	mbedtls_ssl_context ssl;
	mbedtls_timing_delay_context timer;
	mbedtls_ssl_init(&ssl);
	CHECK(mbedtls_ssl_setup(&ssl, &config));
	CHECK(mbedtls_ssl_set_cid(&ssl, MBEDTLS_SSL_CID_ENABLED, (unsigned char *)"", 0));
	mbedtls_ssl_set_timer_cb(&ssl, &timer, mbedtls_timing_set_delay, mbedtls_timing_get_delay);
	mbedtls_ssl_set_bio(&ssl, &sockets[0], mbedtls_net_send, NULL, mbedtls_net_recv_timeout);
	CHECK(mbedtls_ssl_handshake(&ssl));

	int has_cid;
	CHECK(mbedtls_ssl_get_peer_cid(&ssl, &has_cid, NULL, NULL));
	printf("%04X cid=%d", mbedtls_ssl_get_ciphersuite_id_from_ssl(&ssl), has_cid);
	post(&ssl, 1);
	mbedtls_ssl_set_bio(&ssl, &sockets[has_cid], mbedtls_net_send, NULL, mbedtls_net_recv_timeout);
	post(&ssl, 2);
	return 0;
}
