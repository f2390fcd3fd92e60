#ifndef CYCLADES_RESP_C_LOCALE_H
#define CYCLADES_RESP_C_LOCALE_H

#include <locale.h>

/* Numbers are parsed and printed in the "C" locale, whatever a program that embeds the store has
   set: replicas must agree on them. */
extern locale_t cyc_c_locale;

#endif
