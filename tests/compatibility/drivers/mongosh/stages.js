// An example pipeline and its expected result for each aggregation stage, over three orders of two
// customers.
'use strict';

module.exports = {
  $addFields: [
    [{ $addFields: { total: { $multiply: ['$sheets', 2] } } }, { $limit: 1 }],
    [{ _id: 1, by: 'ada', sheets: 5, total: 10 }],
  ],
  $bucket: [
    [{ $bucket: { groupBy: '$sheets', boundaries: [0, 10, 100] } }],
    [
      { _id: 0, count: 2 },
      { _id: 10, count: 1 },
    ],
  ],
  $bucketAuto: [
    [{ $bucketAuto: { groupBy: '$sheets', buckets: 1 } }],
    [{ _id: { min: 5, max: 20 }, count: 3 }],
  ],
  $count: [[{ $count: 'orders' }], [{ orders: 3 }]],
  $densify: [
    [{ $densify: { field: '_id', range: { step: 1, bounds: [1, 6] } } }, { $count: 'n' }],
    [{ n: 5 }],
  ],
  $documents: [[{ $documents: [{ n: 1 }] }], [{ n: 1 }]],
  $facet: [
    [{ $facet: { few: [{ $limit: 1 }, { $project: { by: 1 } }], all: [{ $count: 'n' }] } }],
    [{ few: [{ _id: 1, by: 'ada' }], all: [{ n: 3 }] }],
  ],
  $fill: [
    [
      { $fill: { output: { note: { value: 'none' } } } },
      { $match: { note: 'none' } },
      { $count: 'n' },
    ],
    [{ n: 3 }],
  ],
  $graphLookup: [
    [
      { $match: { _id: 1 } },
      {
        $graphLookup: {
          from: 'people',
          startWith: '$by',
          connectFromField: 'boss',
          connectToField: '_id',
          as: 'up',
        },
      },
      { $project: { up: { $size: '$up' } } },
    ],
    [{ _id: 1, up: 2 }],
  ],
  $group: [
    [{ $group: { _id: '$by', sheets: { $sum: '$sheets' } } }, { $sort: { _id: 1 } }],
    [
      { _id: 'ada', sheets: 25 },
      { _id: 'grace', sheets: 7 },
    ],
  ],
  $limit: [[{ $limit: 2 }, { $count: 'n' }], [{ n: 2 }]],
  $lookup: [
    [
      { $lookup: { from: 'people', localField: 'by', foreignField: '_id', as: 'who' } },
      { $match: { 'who.city': 'Lyon' } },
      { $project: { by: 1 } },
    ],
    [{ _id: 2, by: 'grace' }],
  ],
  $match: [[{ $match: { sheets: { $gt: 6 } } }, { $count: 'n' }], [{ n: 2 }]],
  $merge: [[{ $merge: 'copies' }], []],
  $out: [[{ $out: 'others' }], []],
  $project: [[{ $project: { _id: 0, by: 1 } }, { $limit: 1 }], [{ by: 'ada' }]],
  $redact: [
    [{ $redact: { $cond: [{ $eq: ['$by', 'ada'] }, '$$KEEP', '$$PRUNE'] } }, { $count: 'n' }],
    [{ n: 2 }],
  ],
  $replaceRoot: [[{ $replaceRoot: { newRoot: { n: '$sheets' } } }, { $limit: 1 }], [{ n: 5 }]],
  $replaceWith: [[{ $replaceWith: { n: '$sheets' } }, { $skip: 2 }], [{ n: 20 }]],
  $sample: [[{ $sample: { size: 2 } }, { $count: 'n' }], [{ n: 2 }]],
  $set: [[{ $set: { sheets: 0 } }, { $group: { _id: '$sheets' } }], [{ _id: 0 }]],
  $setWindowFields: [
    [
      {
        $setWindowFields: {
          sortBy: { _id: 1 },
          output: { sum: { $sum: '$sheets', window: { documents: ['unbounded', 'current'] } } },
        },
      },
      { $project: { sum: 1 } },
    ],
    [
      { _id: 1, sum: 5 },
      { _id: 2, sum: 12 },
      { _id: 3, sum: 32 },
    ],
  ],
  $skip: [[{ $skip: 2 }, { $project: { _id: 1 } }], [{ _id: 3 }]],
  $sort: [[{ $sort: { sheets: -1 } }, { $limit: 1 }, { $project: { _id: 1 } }], [{ _id: 3 }]],
  $sortByCount: [
    [{ $sortByCount: '$by' }],
    [
      { _id: 'ada', count: 2 },
      { _id: 'grace', count: 1 },
    ],
  ],
  $unionWith: [[{ $unionWith: 'people' }, { $count: 'n' }], [{ n: 5 }]],
  $unset: [[{ $unset: ['by', 'sheets'] }, { $limit: 1 }], [{ _id: 1 }]],
  $unwind: [[{ $set: { tag: ['a', 'b'] } }, { $unwind: '$tag' }, { $count: 'n' }], [{ n: 6 }]],
};
