// What the map side and the reduce side of an aggregation agree on.
#pragma once

#include "selection.h"

// After the group, in the key of a pair that lists values.
#define LIST_TAG 1

// Whether a measure's pairs have a number beside its count.
INLINE bool is_folded(cyc_function function) { return function <= CYC_MAX; }

INLINE cyc_fields group_of(const cyc_aggregation *plan) {
  return (cyc_fields){plan->key.all, plan->group_fields};
}

// Of equal extremes the one with more decimals wins, so that the order of rows does not matter.
INLINE bool is_better(cyc_function function, number next, number old) {
  int order = compare_numbers(next, old);
  if (order == 0) return cyc_decimal_places(next) > cyc_decimal_places(old);
  return (order < 0) == (function == CYC_MIN);
}
