#include "textflag.h"

// FOLD multiplies 16 bytes by x^512 modulo the polynomial, and adds those that lie 512 bits later.
#define FOLD(lane, offset) \
	MOVOU     lane, X5       \
	PCLMULQDQ $0x00, X0, lane \
	PCLMULQDQ $0x11, X0, X5  \
	MOVOU     offset(SI), X6 \
	PXOR      X5, lane       \
	PXOR      X6, lane

// func fold(rest *[64]byte, data []byte)
TEXT ·fold(SB), NOSPLIT, $0-32
	MOVQ rest+0(FP), DI
	MOVQ data_base+8(FP), SI
	MOVQ data_len+16(FP), CX
	MOVQ $0x6ae3efbb9dd441f3, AX // x^575 modulo the polynomial, bit-reversed
	MOVQ $0x081f6054a7842df4, BX // x^511
	MOVQ AX, X0
	MOVQ BX, X1
	PUNPCKLQDQ X1, X0
	MOVOU 0(DI), X1
	MOVOU 16(DI), X2
	MOVOU 32(DI), X3
	MOVOU 48(DI), X4
next:
	FOLD(X1, 0)
	FOLD(X2, 16)
	FOLD(X3, 32)
	FOLD(X4, 48)
	ADDQ $64, SI
	SUBQ $64, CX
	JGT next
	MOVOU X1, 0(DI)
	MOVOU X2, 16(DI)
	MOVOU X3, 32(DI)
	MOVOU X4, 48(DI)
	RET
